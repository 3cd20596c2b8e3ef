#!/usr/bin/env bash
# A CRL with 100,000 entries is parsed off the event loop, and survives a restart with a damaged file and a restore.
# Checks "Revoked means out" (docs/security/model.md): a committed CRL stays in force.
set -u
E2E=qlc
. "$(dirname "$0")/../../lib/e2e.sh"
cd "$NETLAB_DIR" || exit 1

make_ca() {
    printf '[ca]\ndefault_ca=c\n[c]\ndatabase=index\ncrlnumber=number\ndefault_md=sha256\ndefault_crl_days=7\n' > ca.cnf
    echo 01 > number
    awk 'BEGIN { for (i = 0; i < 100000; i++) printf "R\t400101000000Z\t240101000000Z,superseded\t4A%036X\tunknown\t/CN=%d\n", i, i }' > index
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout ca.key -out ca.pem -subj /CN=CA -days 400 2> /dev/null
}
publish() { openssl ca -config ca.cnf -cert ca.pem -keyfile ca.key -gencrl -out "${1:-ca.crl}" 2> /dev/null; }
has_crl() { [ "$(netlab_api 1 /v1/trust-anchors | jq -r '.trust_anchors[0].crl | "\(.revoked) \(.lists[0].number)"')" = "100000 $1" ]; }
cpu_ms() { awk -v hz="$(getconf CLK_TCK)" '{ print int(($14 + $15) * 1000 / hz) }' "$1/stat"; }
# loads_off_the_loop NUMBER COMMAND...: compares CPU time, which does not depend on the machine's load.
loads_off_the_loop() {
    local loop all changes
    changes=$(e2e_log_count ksd1 POLICY_CHANGED)
    loop=$(cpu_ms "/proc/$pid/task/$pid") all=$(cpu_ms "/proc/$pid")
    "${@:2}" && netlab_wait 30 e2e_log_at_least ksd1 POLICY_CHANGED $((changes + 1)) || return 1
    loop=$(($(cpu_ms "/proc/$pid/task/$pid") - loop)) all=$(($(cpu_ms "/proc/$pid") - all))
    echo "# $all ms of CPU, $loop ms of it on the event loop"
    netlab_wait 10 has_crl "$1" && [ $((2 * loop)) -lt "$all" ]
}

require "a CA is created" make_ca
netlab_up 1 1
netlab_psk > /dev/null
netlab_ksd_conf 1
(umask 077; openssl rand -hex 32 > backup.key)
e2e_start_ksd
require "the server is ready" e2e_ready
pid=$(cat ksd1.pid)
echo "trust_anchors = ( { file = \"$PWD/ca.pem\"; crl_file = \"$PWD/ca.crl\"; } );" >> ksd1.conf
publish
check "a reload commits the CRL" loads_off_the_loop 01 kill -HUP "$pid"
publish next.crl
(umask 077 && sed s/ca.crl/next.crl/ ksd1.conf > next.conf) # The server would load its own file first.
check "ksctl uploads the next one" loads_off_the_loop 02 netlab_ksctl 1 policy apply next.conf
netlab_ksctl 1 policy export > exported.conf
check "the exported policy can be applied" netlab_ksctl 1 policy apply exported.conf

agent_accepts() {
    netlab_gm_conf 1 10.1.11.2
    sed -i "s|^psk_file.*|certificate = \"$PWD/ca.pem\"; private_key = \"$PWD/ca.key\"; trust_anchors = ( \"$PWD/ca.pem\", \"$PWD/ca.crl\" );|" gm1.conf
    netlab_in gm1 "$NETLAB_BIN/gm-agent" -t -c gm1.conf
}
check "gm-agent accepts the same CRL" agent_accepts

netlab_stop ksd1
truncate -s 1000000 ca.crl
e2e_start_ksd
check "the server starts with a truncated CRL file" e2e_ready
check "it logs the rejection" grep 'CRL_REJECTED.*ca.crl' ksd1.log
check "the committed CRL stays in force" has_crl 02
check "its next update is a metric" grep '^quorate_crl_next_update_timestamp_seconds' <(netlab_api 1 /metrics)

check "a backup is taken" e2e_direct 1 netlab_ksctl 1 cluster backup backup
netlab_stop ksd1
mv ks1.data lost.data
sed -i '/^trust_anchors/d' ksd1.conf
restore() { netlab_in ks1 "$NETLAB_BIN/ksd" -c ksd1.conf --restore backup > restore.log; }
check "it is restored" restore
for item in 'server certificate' 'CRL download' 'scheduled backups'; do check "the restore lists: $item" grep "missing  *$item" restore.log; done
e2e_start_ksd
check "the restored cluster has the CRL" netlab_wait 30 has_crl 02
e2e_end
