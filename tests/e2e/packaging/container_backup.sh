#!/usr/bin/env bash
# Follows the README without any backup command, loses the host, and restores on an empty one. Then it moves to three hosts, and
# replaces one at a new address. The images contain the programs of the build.
set -u
E2E=qdb
. "$(dirname "$0")/../../lib/e2e.sh"
. "$root/tests/lib/docker.sh"
. "$root/tests/lib/container_guide.sh"
netlab_up 2 3
docker_prebuilt "$NETLAB_BIN"
new_host() { docker_start "$1" && docker_prebuilt_base "$1"; }
readme() { run_on 1 "$(guide_commands ../README.md Deploy | grep -m 1 -F "$1")"; } # TEXT: runs the first command that contains it
backups() { compgen -G "$dir/d$1/etc/timers/backup/*$2.backup"; }                  # HOST SUFFIX
runs_timer() { on "$1" docker inspect quorate-backup > /dev/null 2>&1; }
not() { ! "$@"; }
require "a Docker host" new_host 1

require "README: start the key servers" readme "quorate up"
check "the first command that it prints is the next one" grep -q '^  scp ' <(grep -m 1 '^  [a-z]' "$dir/out1.log")
read -r saved key < <(sed -n 's/.* copy \(.*\) and its key, \(.*\), to another machine.*/\1 \2/p' "$dir/out1.log")
require "it names the directory and the key to copy" test -d "$saved" -a -s "$key"
require "README: the first branch enrols" enrol_branch 1 1
require "README: print a second command" readme "ksctl enrol command"
require "the second branch enrols" enrol_branch 2 1
for mode in passive encrypt; do require "README: $mode" netlab_wait 90 readme "mode $mode"; done
require "the WAN drops cleartext between the LANs" netlab_in wan iptables -A FORWARD -s 192.168.0.0/16 ! -p 50 -j DROP
require "the LANs reach each other" netlab_wait 30 pings
touch "$dir/changed"
has_refresh() { find "$saved" -name '*-refresh.backup' -newer "$dir/changed" | grep -q .; }
require "a backup follows these changes" netlab_wait 90 has_refresh
check "the scheduled backup is kept" backups 1 Z
check "ksd --check uses the host's key" run_on 1 "ksd --check $(backups 1 refresh) | grep '^  verified'"
cp -r "$saved" "$dir/backup" && cp "$key" "$dir/backup.key"

docker_clean
netlab_stop docker1
rm -rf --one-file-system "$dir/d1"
require "an empty host replaces the lost one" new_host 1
require "guide: restore" run_on 1 "$(commands Restore | sed "s|/root/|$dir/|; s|/etc/quorate-docker|$dir/d1/etc|")"
check "it says that later enrolments must be repeated" grep -qi 'repeat .*enrolments' "$dir/out1.log"
curl=$(printed 1 curl)
check "the branches follow the restored cluster without a restart" receives_rekey 1 1
check_restored 1
check "it is healthy" netlab_wait 60 api "$curl" '.state == "healthy"'
check "and takes backups" netlab_wait 20 backups 1 Z

cp "$(backups 1 Z)" "$dir/backup/"
check "a directory with two clusters' backups is refused" rejects 1 "several clusters" "up --restore $dir/backup"

# The state that 0.6.0 leaves after BACKUP_KEEP was set and deleted again. One server is down as well.
ks 1 1 token create viewer-ks1-1700000000 --role viewer > "$dir/d1/etc/viewer.token" 2> /dev/null
on 1 docker stop quorate-backup quorate-ks3 > /dev/null
rm "$dir/d1/etc/viewer.name" "$saved/.digest"
sed -i /^QUORATE_BACKUP_KEEP/d "$dir/d1/etc/.env"
printf 'services:\n' > "$dir/d1/etc/compose.override.yaml"
printf '  ks%s: {environment: {UPDATED: "1"}}\n' 1 2 3 >> "$dir/d1/etc/compose.override.yaml"
docker_watch 1
require "guide: upgrade" guide 1 "Restart or upgrade"
check "the stopped server is updated first, and the others in turn" same_value "$(docker_restarts)" "start ks3,die ks2,start ks2,die ks1,start ks1"
check "backups that were switched off stay off" not runs_timer 1
check "the read-only token now lasts for years" api "${curl/v1\/health/v1/user}" ".name == \"$(cat "$dir/d1/etc/viewer.name")\""
tokens() { ks 1 1 json token list | json_test "$1"; }
check "as its expiry shows" tokens '[.tokens[].expires[:4] | tonumber] | max > (now | gmtime[0]) + 8'
check "its predecessor remains valid" tokens 'any(.tokens[]; .name == "viewer-ks1-1700000000")'
sed -i /^QUORATE_BACKUP_KEEP/d "$dir/d1/etc/.env"
rm -r "$saved"
require "a deployment that never had backups is upgraded" guide 1 "Restart or upgrade"
check "and gets them" netlab_wait 20 backups 1 Z
check "an empty BACKUP_KEEP switches them off" run_on 1 "echo BACKUP_KEEP= > $dir/d1/etc/timers.env; deploy/container/quorate timers | grep 'switched off'"
check "which stops the timer" not runs_timer 1
rm "$dir/d1/etc/timers.env"

for n in 2 3; do require "host $n" new_host $n; done
guide 1 "Move from one host to three" &
move=$!
join_line() { grep -A 2 "^Run this command on ks$1" "$dir/out1.log" | grep QUORATE_JOIN_TOKEN; }
require "the move prints the commands" netlab_wait 120 join_line 3
for n in 2 3; do require "host $n joins" run_on $n "$(join_line $n) --wait 120"; done
require "guide: move" wait $move
check "the first host takes backups after the move" runs_timer 1
check "so does a new one" netlab_wait 20 backups 2 Z
check "another host's backup fails the check" rejects 1 "wrong backup key" "ksd --check $(backups 2 Z)"

lose_host_3() { run_on 3 "docker kill quorate-ks3; deploy/container/quorate destroy --yes; rm -r $dir/d3/etc"; }
netlab_in ks3 ip address add 10.1.21.3/24 dev "$(netlab_in ks3 ip -o route get 10.1.11.2 | grep -oP 'dev \K\S+')"
require "host 3 is lost" lose_host_3
require "it is replaced" run_on 1 "deploy/container/quorate replace 3"
require "at a new address" run_on 3 "$(printed 1 QUORATE_JOIN_TOKEN | sed s/ks3.example.net/10.1.21.3/) --wait 120"
check "the replacement takes backups" netlab_wait 20 backups 3 Z
require "it is lost too" lose_host_3
require "the other survivor replaces it" run_on 2 "deploy/container/quorate replace 3"
check "which removes the dead voter" netlab_wait 10 api "${curl/v1\/health/v1/cluster}" '.voters == 2 and (.nodes | length) == 2'
check "and prints the current hosts" printed 2 'QUORATE_JOIN_TOKEN.*--peers 10.1.11.2,ks2.example.net,10.1.21.3'
finish
