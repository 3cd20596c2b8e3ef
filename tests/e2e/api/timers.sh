#!/usr/bin/env bash
# Runs quorate-timer against two key servers and a loopback HTTP server. The trust anchor is managed through the API. The timers
# run on ks1, and their results are read from ks2.
set -u
E2E=qtm
. "$(dirname "$0")/../../lib/e2e.sh"
cd "$NETLAB_DIR" || exit 1
export TIMER_DIR=$PWD/timers CRL_URLS=http://127.0.0.1:8000/ca.crl KSCTL_SERVER=$PWD/ks1.data/ksd.sock no_proxy='*'
PATH=$NETLAB_BIN:$PATH
observer=2

make_ca() { openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout "$1.key" -out "$1.pem" -subj /CN=CA -days 400 2> /dev/null; }
publish() { # CA NUMBER [OPTION...]
    echo "$2" > number
    openssl ca -config ca.cnf -cert "$1.pem" -keyfile "$1.key" -gencrl -out www/ca.crl "${@:3}" 2> /dev/null
}
timer() { netlab_in ks1 "$root/deploy/quorate-timer" "$@" >> timer.log 2>&1; }
fails() { ! "$@"; }
has_crl() { netlab_api $observer /v1/trust-anchors | json_test "any(.trust_anchors[0].crl.lists[]; .number == \"$1\")"; }
problems() { netlab_in ks$observer curl -sS http://127.0.0.1:8480/v1/health | jq -c '[.problems[] | select(.cause | test("crl|backup"))]'; }
has_problem() { problems | grep -q "\"$1\".*$2"; }
has_none() { [ "$(problems)" = '[]' ]; }
reports() { netlab_wait 10 has_problem "$@" || { problems; false; }; } # CAUSE TEXT
is_quiet() { netlab_wait 10 has_none || { problems; false; }; }
send() { # METHOD CRL_FILE JQ_FILTER
    jq -n --rawfile certificate ca.pem --rawfile crl "$2" "{\$certificate, \$crl} | $3" |
        curl -fs --unix-socket "$KSCTL_SERVER" -X "$1" -H 'Content-Type: application/json' -d @- -o reply http://localhost/v1/policy
}
patch() { send PATCH "$1" '{trust_anchors: {ca: .}}'; }
backups() { find timers/backup -name '*.backup' -printf '%f\n' | sort; }

mkdir www
: > index
printf '[ca]\ndefault_ca=c\n[c]\ndatabase=index\ncrlnumber=number\ndefault_md=sha256\ndefault_crl_days=7\n' > ca.cnf
make_ca ca
make_ca impostor
netlab_up 0 2
netlab_psk > /dev/null
require "two key servers form a cluster" netlab_cluster 2
sed -i "s|^node = {|& timer_dir = \"$TIMER_DIR\";|" ksd1.conf
kill -HUP "$(cat ksd1.pid)"
netlab_start http ks1 python3 -m http.server -b 127.0.0.1 -d www 8000
publish ca 01
cp www/ca.crl first.crl
require "the HTTP server runs" netlab_wait 10 netlab_in ks1 curl -fs "$CRL_URLS"
require "the API adds a trust anchor" patch first.crl
base=$(jq .revision reply)
check "unused timers raise no alarm" has_none
check "and export no metric" output_lacks quorate_backup netlab_api 1 /metrics

echo 'groups = ( {' >> ksd1.conf
publish ca 02
openssl crl -in www/ca.crl -outform DER -out good.crl && cp good.crl www/ca.crl
check "the timer downloads a CRL" timer crl
check "it is committed although ksd.conf is broken" netlab_wait 10 has_crl 02
check "the API accepts an older CRL" patch first.crl
check "with a warning" grep -q 'older than the committed' reply
check "it accepts a rollback" netlab_ksctl 1 policy rollback "$base"
check "and keeps the newer one" has_crl 02

rm www/ca.crl
check "a missing file fails the run" fails timer crl
check "but one failure does not make the job overdue" [ "$(cut -d' ' -f2 timers/crl/status)" -gt $EPOCHSECONDS ]
for damage in HTML truncated larger; do
    case $damage in
    HTML) echo '<html>Please log in</html>' > www/ca.crl ;;
    truncated) head -c 100 good.crl > www/ca.crl ;;
    larger) truncate -s 25M www/ca.crl ;;
    esac
    check "$damage: the run fails" fails timer crl
    check "$damage: health has the cause" reports crl-download $damage
    check "$damage: the good file remains" cmp good.crl timers/crl/url-*.crl
done
publish impostor 03
timer crl
check "a wrong signature appears in health" reports crl-rejected 'signature is invalid'
cp first.crl www/ca.crl
timer crl
check "an older CRL raises no alarm" is_quiet
check "and changes nothing" has_crl 02
publish impostor 03
check "the API rejects a wrong signature" fails patch www/ca.crl
check "which appears in health" reports crl-rejected 'API request.*signature is invalid'
publish ca 03 -crlsec 3
CRL_URLS="http://127.0.0.1:8000/missing.crl $CRL_URLS" timer crl
check "a failing URL does not block another" netlab_wait 10 has_crl 03
check "an expired CRL appears in health" reports crl-overdue 'trust anchor ca'
publish ca 04
cp first.crl timers/crl/own.crl
CRL_URLS="$CRL_URLS?moved" timer crl
check "a new CRL ends the alarms" is_quiet
check "the download of a former URL is deleted" [ "$(find timers/crl -name 'url-*' | wc -l)" = 1 ]
check "the operator's file is not" test -s timers/crl/own.crl

publish ca 05
check "a newer CRL in a request with an outdated base is no conflict" send PUT www/ca.crl "{revision: $base, trust_anchors: [.name = \"ca\"]}"
check "it is committed" netlab_wait 10 has_crl 05

KSCTL_SERVER=$PWD/stopped.sock check "a server that was never in use is skipped" timer backup --if-in-use
check "without a status to report" test ! -e timers/backup/status
rm -f backup.key
check "a backup without a key fails" fails timer backup
check "a failed first run appears in health" reports backup-overdue 'backup key'
(umask 077 && openssl rand -hex 32 > backup.key)
on_full_disk() { (trap '' XFSZ && ulimit -f 0 && netlab_in ks1 "$root/deploy/quorate-timer" backup) 2>&1 | grep 'cannot write to'; }
requests() { curl -fsS --unix-socket "$KSCTL_SERVER" 'http://localhost/v1/audit?limit=1000' | grep -o cluster/backup | wc -l; }
before=$(requests)
check "a full disk fails the job" on_full_disk
check "before it requests a backup, which would end the note about missing ones" same_value "$(requests)" "$before"
require "the timer takes a backup" timer backup
check "which the audit log shows" different_value "$(requests)" "$before"
check "which ends the alarm" is_quiet
first=$(backups)
check "the file is private" [ "$(stat -c %a "timers/backup/$first")" = 600 ]
has_metric() { netlab_api 1 /metrics | grep '^quorate_backup_last_success_timestamp_seconds [1-9]'; }
check "its time is a metric" netlab_wait 10 has_metric
kept=("${first%-*}"-{20200103T000000Z,before-upgrade}.backup quorate-00000000-20190101T000000Z.backup quorate.backup)
(cd timers/backup && rm "$first" && touch "${kept[@]}" "${first%-*}"-2020010{1,2}T000000Z.backup)
BACKUP_KEEP=0 check "a retention of zero is rejected" fails timer backup
BACKUP_KEEP='2 # as systemd passes a comment' check "the timer takes another" timer backup
new=$(find timers/backup -name '*.backup' -size +0 -printf '%f')
expected=$(printf '%s\n' "${kept[@]}" "$new" | sort)
check "retention deletes only its own oldest files" same_value "$(backups)" "$expected"

BACKUP_KEEP=1 netlab_start watch ks1 "$root/deploy/quorate-timer" backup --watch 1
refreshed() { [ "$(grep -c 'Backup saved' watch.log)" -gt "$count" ]; }
for change in 'enrol command 10.1.15.2' 'branch remove 10.1.15.2' 'members remove G1 10.1.16.2' 'policy mode passive --yes'; do
    count=$(grep -c 'Backup saved' watch.log)
    read -ra words <<< "$change"
    require "ksctl $change" netlab_ksctl 2 "${words[@]}"
    check "refreshes the backup" netlab_wait 10 refreshed
done
netlab_stop watch
flock timers/backup true # waits for a refresh in progress
check "only one refresh is kept" [ "$(backups | grep -c refresh)" = 1 ]
check "and it displaces no scheduled backup" same_value "$(backups | grep -v refresh)" "$expected"
rm timers/backup/*-refresh.backup
echo "$((EPOCHSECONDS - 43300)) $((EPOCHSECONDS - 100))" > timers/backup/status
check "a stopped timer appears in health" reports backup-overdue 'has not run since'

netlab_stop ksd2
require "the quorum is lost" netlab_wait 20 grep -q MINORITY ksd1.log
BACKUP_KEEP=1 check "a backup without a quorum fails" fails timer backup
check "also for the systemd timer, once it has been in use" fails timer backup --if-in-use
check "and deletes nothing" same_value "$(backups)" "$expected"
publish ca 06
check "a download needs no quorum" timer crl
netlab_start ksd2 ks2 ksd -c ksd2.conf
check "the CRL is committed when the quorum returns" netlab_wait 20 has_crl 06

netlab_stop ksd1
netlab_stop ksd2
sed -i '$d' ksd1.conf
rm -rf "/dev/shm/quorate-$(cat ks1.data/node.id).mark" ks1.data/*
require "the scheduled backup is restored" netlab_in ks1 ksd -c ksd1.conf --restore "timers/backup/$new"
e2e_start_ksd
observer=1
check "the restored cluster loads the newer CRL" netlab_wait 30 has_crl 06

rm timers/backup/status
publish ca 07 -crlsec 1
timer crl
check "the last CRL of the CA's old key expires" reports crl-overdue 'trust anchor ca'
make_ca renewed
publish renewed 08
timer crl
check "a CRL of its unknown new key is rejected" reports crl-rejected 'signature is invalid'
cat renewed.pem >> ca.pem
check "the new key is added to the anchor" patch first.crl
check "the same file is then committed" netlab_wait 10 has_crl 08
check "the old key's CRL stays in force" has_crl 07
check "and raises no alarm" is_quiet
e2e_end
