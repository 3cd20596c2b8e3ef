#!/usr/bin/env bash
# Runs the commands of docs/install/containers.md on one host, starting from a minimal Debian 13, with two branches outside
# Docker. The programs are compiled in the image. QUORATE_LONG=1 optimizes them, and adds an outage longer than the key lifetime,
# a recovery and a restore. QUORATE_PREBUILT=1 takes the programs from QUORATE_BIN and runs them on this machine's Debian release.
# It ends with "docker compose up" as an ordinary user, which reuses the cached build.
# tests/long/container_guide.sh repeats this with a packaged branch, and on three hosts.
# Checks "Protection of secrets" (docs/security/model.md): the containers expose no secrets.
set -u
E2E=qdk
. "$(dirname "$0")/../../lib/e2e.sh"
. "$root/tests/lib/docker.sh"
. "$root/tests/lib/container_guide.sh"
netlab_up 2 1
docker_start 1
if [ -n "${QUORATE_PREBUILT:-}" ]; then
    require "a base image" docker_prebuilt_base 1
    docker_prebuilt "$NETLAB_BIN"
else
    require "a base image" docker_base 1
    docker_without_package
    [ -n "${QUORATE_LONG:-}" ] || require "the Dockerfile compiles without optimization" docker_quick_build
fi

check "an unresolvable name is rejected" rejects 1 "cannot resolve ks9.invalid" "up --address ks9.invalid"
check "a loopback address is rejected" rejects 1 "cannot reach 127.0.0.1" "up --address 127.0.0.1"
check "a repeated peer is rejected" rejects 1 "three different" "up --peers 10.1.11.2,10.1.12.2,10.1.12.2"
check "a peer list without this host is rejected" rejects 1 "must be this host" "up --peers 10.1.12.2,10.1.12.3,10.1.12.4"
check "a mistyped branch address is rejected" rejects 1 "--branch requires" "up --branch 10.1.13 --branch 10.1.14.2"
check "a mistyped prefix is rejected" rejects 1 "host bits" "up --branch 10.1.13.2 --protect=10.1.0.0/8"
check "--protect excludes --policy" rejects 1 "cannot be combined" "up --policy deploy/container/group.conf --protect 10.0.0.0/8"
check "an unknown kind of network is rejected" rejects 1 "either new or live" "up --no-package --network=old"
check "--network excludes --policy" rejects 1 "their own mode" "up --policy deploy/container/group.conf --network live"
check "an unknown option is rejected" rejects 1 "unknown option --protects" "up --wait 5 --protects 10.0.0.0/8"
check "--help works after other options" run_on 1 "deploy/container/quorate up --wait 5 --help | grep -e --protect"
check "rejected commands leave nothing behind" test ! -e "$dir/d1/etc"

require "guide: start on one host" guide 1 "Start on one host"
if [ -z "${QUORATE_PREBUILT:-}" ]; then
    check "the build shows its steps" grep -q 'Installing the build tools' "$dir/out1.log"
    [ -z "${QUORATE_LONG:-}" ] || check "and the progress of the compilation" grep -q 'Compiling: 50%' "$dir/out1.log"
fi
check "it prints what is encrypted" grep -q 'G1 will encrypt .*: 192.168.0.0/16, 172.16.0.0/12$' "$dir/out1.log"
check "and the next step" printed 1 "ksctl policy mode passive"
check "a failed package build is only a warning" grep -q 'package was NOT built' "$dir/out1.log"
check "a live network starts in receive-only mode" has_mode 1 receive-only
# The long tests take these steps after the enrolment, which is slower.
for mode in passive encrypt; do require "the group moves to $mode" ks 1 1 policy mode $mode --yes; done
curl=$(printed 1 curl)
check "the printed curl line reports the health" netlab_wait 20 api "$curl" '.state == "healthy"'
check "the servers are named ks1 to ks3" netlab_wait 10 has_names "$curl"
check "ksctl accepts these names" ks 1 1 cluster priority ks2 90
for port in 8443 8444 8445; do check "its credentials work on port $port" netlab_wait 5 is_whole "${curl/:8443/:$port}"; done
enrol_branches 1 1
for port in 849 850; do check "the branch knows the server on port $port" grep -q "\"10.1.11.2:$port\"" "$dir/gm2.conf"; done
check "ksd names the command that replaces -t" run_on 1 "! ksd -t 2> said && grep -F 'compose run' said"
check "ksd names the command that replaces --recover" run_on 1 "! ksd --recover 2> said && grep -F 'container/quorate recover' said"
check "ksctl refuses a command that is meant for another cluster" \
    run_on 1 "! KSCTL_PROFILE=staging ksctl branch list 2> said && grep -F 'unset KSCTL_SERVER' said"
check "ksctl reload fails with the reason if any server rejects its file" run_on 1 "set -e
    install -o 848 -m 600 /dev/stdin $dir/d1/etc/ks2/ksd.conf <<< nonsense
    if ksctl reload 2> said; then exit 1; fi
    rm $dir/d1/etc/ks2/ksd.conf
    grep 'ks2: .*syntax error' said && ksctl reload"
check "ksctl leaves a script's input unread" run_on 1 "echo next | { ksctl show livez; grep next; }"
check "on a terminal, a loss of protection can be declined although the output is redirected" run_on 1 "
    ksctl policy export > before.conf; sed s/192.168/192.169/ before.conf > typo.conf
    echo n | script -qc 'ksctl policy apply typo.conf > said' /dev/null | grep -F 'stops being encrypted'
    ksctl policy export | cmp - before.conf"
printf '%s\n' identity,groups,site 10.1.15.2,G1,Leeds > "$clone/branches.csv"
check "guide: enrol many branches" guide 1 "Enrol many branches"
check "the file is private" [ "$(stat -c %a "$clone/commands.csv")" = 600 ]
check "and has the same command as the script prints" \
    grep -q '"gm-agent enrol --server 10.1.11.2\(:848[46]\)\? --server .* --token qe1.* --start"' "$clone/commands.csv"

size() { on 1 docker image inspect -f '{{.Size}}' "$1"; }
as() { on 1 docker exec -u "$1" quorate-ks1 "${@:2}" > /dev/null 2>&1; }
cannot() { ! as "$@"; }
if [ -z "${QUORATE_PREBUILT:-}" ]; then
    check "the image adds at most 40 MB" [ $(($(size quorate/ksd) - $(size debian:trixie-slim))) -le 40000000 ]
    check "the image is Debian 13" as 848 grep -qx VERSION_CODENAME=trixie /etc/os-release
    check "it has Debian's libraft 0.22.1" as 848 sh -c 'ldd /usr/sbin/ksd | grep libraft && dpkg-query -W libraft0 | grep -F "0.22.1-"'
fi
check "ksd is process 1" as 848 grep -qx ksd /proc/1/comm
check "ksd is not root" as 848 grep -q '^Uid:.848.848' /proc/1/status
check "ksd has dropped its capability" as 848 grep -q '^CapPrm:.0*$' /proc/1/status
check "ksd cannot gain privileges" as 848 grep -q '^NoNewPrivs:.1' /proc/1/status
check "core dumps are disabled" as 848 grep -q '^Max core file size *0 *0 ' /proc/1/limits
check "the image is read-only" cannot 0 touch /usr/x
check "its own user cannot read the memory of ksd" cannot 848 head -c 1 /proc/1/environ
check "other users cannot read the node key" cannot 1000 cat /etc/quorate/node.key
check "other users cannot read the data" cannot 1000 ls /var/lib/quorate
check "other users cannot rekey" cannot 1000 ksctl rekey G1
hides_secrets() {
    on 1 docker inspect quorate-ks{1,2,3} quorate/ksd > "$dir/inspect" && ! cat "$dir"/d1/etc/ks?/* | grep -qFf - "$dir/inspect"
}
check "docker inspect shows no secret" hides_secrets
is_healthy() { [ "$(on 1 docker inspect -f '{{.State.Health.Status}}' "quorate-ks$1")" = healthy ]; }
for n in 1 2 3; do check "Docker reports ks$n as healthy" netlab_wait 30 is_healthy $n; done
check "another address does not overwrite the deployment" rejects 1 differs "up --address 10.1.11.9"
check "nor does another ACL" rejects 1 "differs from the ACL" "up --protect 10.0.0.0/8"
check "destroy requires confirmation" rejects 1 permanently destroy

printf '%s\r\n' 'BACKUP_KEEP="2" # Eight hours' CRL_URLS=http://127.0.0.1:8443/ca.crl no_proxy=127.0.0.1 > "$dir/d1/etc/timers.env"
check "the timers start" run_on 1 "deploy/container/quorate timers"
has_backup() { compgen -G "$dir/d1/etc/timers/backup/quorate-*.backup"; }
reports_download() { grep -q 'CRL timer: ca.crl' <(ks 1 2 status); }
check "a scheduled backup is taken" netlab_wait 20 has_backup
check "status reports the URL that serves no CRL" netlab_wait 20 reports_download
sed -i /^CRL_URLS/d "$dir/d1/etc/timers.env"

check "the group has a reserve of 12 hours" has_new_timers ks 1 1 json show groups
require "guide: change the policy" shorten_rekeys 1
start_traffic
for n in 1 2 3; do
    require "ks$n is killed" run_on 1 "docker kill quorate-ks$n"
    check "replacing one of the two survivors is refused" rejects 1 "other two" "replace $((n % 3 + 1))"
    require "guide: replace ks$n" run_on 1 "$(commands "Replace a server" | sed "s/1$/$n/")"
    require "the cluster has three connected voters" netlab_wait 20 is_whole "${curl/:8443/:$((8442 + n))}"
done
check "the backup timer survives the replacements" on 1 docker exec quorate-backup ksctl show readyz
check "the disabled CRL timer raises no alarm" test ! -e "$dir/d1/etc/timers/crl/status"
check "a rekey reaches the branch" receives_rekey 1 3
if [ -n "${QUORATE_LONG:-}" ]; then
    echo 'services: {ks1: &s {environment: {KSD_CLUSTER_ELECTION_MS: 1000}}, ks2: *s, ks3: *s}' > "$dir/d1/etc/compose.override.yaml"
    check "guide: a rolling update" guide 1 "Restart or upgrade"
    check "the override applies" as 848 printenv KSD_CLUSTER_ELECTION_MS
fi
check "no packet was lost" lost_nothing
if [ -n "${QUORATE_LONG:-}" ]; then
    outage 1
    require "guide: recover" guide 1 Recover
    check_restored 1
    check "a restore over a running cluster is refused" rejects 1 "cannot restore" "up --restore quorate.backup"
    require "the cluster is destroyed" run_on 1 "deploy/container/quorate destroy --yes"
    echo CRL_URLS=http://127.0.0.1:8000/ca.crl >> "$dir/d1/etc/timers.env"
    check "a restore stops if the CRL is unavailable" rejects 1 "current CRLs" "up --address 10.1.11.2 --restore quorate.backup"
    for step in init-pki 'build-ca nopass' gen-crl; do run_on 1 "cd $dir && /usr/share/easy-rsa/easyrsa --batch $step"; done
    install -D "$dir/pki/crl.pem" "$dir/www/ca.crl"
    netlab_start www ks1 busybox httpd -f -p 127.0.0.1:8000 -h "$dir/www"
    require "guide: restore" run_on 1 "$(restore_command)"
    check "it has downloaded the CRL" cmp "$dir/www/ca.crl" "$dir"/d1/etc/timers/crl/*.crl
    check_restored 1
fi
require "guide: stop" guide 1 Stop
check_compose_up
finish
