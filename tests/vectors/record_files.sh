#!/usr/bin/env bash
# tests/vectors/record_files.sh COMMIT - runs the servers and agents of a release, and archives the files that
# they write as tests/vectors/COMMIT-files.tar.gz. See README.md. Needs root.
set -u
commit=${1:?usage: record_files.sh COMMIT}
QUORATE_BIN=$("$(dirname "$0")/../lib/released.sh" "$commit") || exit 1
. "$(dirname "$0")/../lib/released_files.sh"
umask 077
out=/run/recorded
mkdir -p $out/expected

# The tests compare the files with these values, which the release reported through its other interfaces.
expect() { cat > "$out/expected/$1"; }
# The agents are stopped as the release's systemd unit stops them.
stop_signal=$(sed -n 's/^KillSignal=SIG//p' "$QUORATE_BIN/../../../deploy/systemd/gm-agent.service") || exit 1
stop_agent() { netlab_stop "gm$1" "$stop_signal"; } # N

configure_servers() {
    local n node cluster
    netlab_psk > /dev/null
    echo 'bootstrap secret of a test vector' > secret
    echo 'backup key of a test vector' > backup.key
    NETLAB_API='listen = [ "127.0.0.1", "0.0.0.0" ];' NETLAB_GROUP='replay = { window_ms = 8000; };' \
        netlab_ksd_conf 1
    sed 's|policy = (|& { action = "deny"; src = "192.168.1.0/24"; dst = "192.168.2.0/23"; protocol = 17;\
                     src_port = 5060; dst_port = 5061; },|' ksd1.conf > template
    for n in 1 2 3 4; do
        cluster="peers = \"ks1.test,ks2.test,ks3.test\"; bootstrap_secret_file = \"$PWD/secret\";"
        [ $n != 4 ] || cluster='join = "10.1.11.2:8482";'
        node="listen = \"$(netlab_ks_net $n).2\"; name = \"server$n\"; advertise = \"ks$n.test\";"
        sed "s/listen = \"10.1.11.2\";/$node/; s|/ks1\.|/ks$n.|" template > ksd$n.conf
        echo "cluster = { listen = \"0.0.0.0\"; advertise = \"ks$n.test\"; $cluster };" >> ksd$n.conf
    done
}

form_cluster() {
    local n
    for n in 1 2 3; do start_server $n; done
    for n in 1 2 3; do require "server $n is ready" has_quorum $n; done
    require "three servers vote" netlab_wait 30 netlab_voters 1 3
    start_server 4 --join "$(netlab_ksctl 1 cluster token --role standby)"
    require "server 4 joins" has_quorum 4
    require "server 4 is removed" netlab_wait 15 netlab_ksctl 1 cluster remove "$(cat ks4.data/node.id)"
    require "it records that" netlab_wait 15 test -e ks4.data/removed
    netlab_stop ksd4
    netlab_api 1 /v1/cluster | jq -r '.cluster_id | ascii_downcase' | expect cluster_id
    require "server 1 has an API certificate" netlab_wait 15 api_certificate
    api_certificate | expect api.crt
}

# The archive has an outdated copy of server 3, so that only the promises of its peers reveal the rollback.
copy_server_3() {
    netlab_stop ksd3
    cp -a ks3.* $out
    start_server 3
    require "server 3 is ready again" has_quorum 3
}

paths_work() { netlab_ksctl 1 path list | grep -q '^Paths: 2 working'; }

run_agents() {
    netlab_ksctl 1 enrol token G1 10.1.13.2 > $out/enrolment.token
    require "gm1 enrols" netlab_in gm1 "$NETLAB_BIN/gm-agent" -c "$PWD/gm1.conf" enrol --server 10.1.11.2 \
        --token "$(cat $out/enrolment.token)" --wan wan0 --lan lan0
    AGENT_SETTINGS=handwritten netlab_gm_conf 2 ks1.test # The archive has both kinds of file.
    start_agent 1
    start_agent 2
    require "the sites reach each other" sites_talk
    require "gm2 learns the other servers" netlab_wait 30 grep -q ks3.test gm2.conf.state
    require "the agents probe each other" netlab_wait 60 paths_work
    netlab_api 1 /v1/groups/G1/policy | jq -r '.teks[0].spi' | expect spi
    "$NETLAB_BIN/gm-agent" -c gm2.conf show crypto gdoi gm replay json | jq .pseudotime_us |
        expect pseudotime_us
    stop_agent 2
    stop_agent 1
    require "a backup is taken" netlab_ksctl 1 cluster backup "$PWD/backup"
}

# Server 1 is left with a registration, a policy edit and an audit record that it cannot commit.
lose_quorum() {
    require "the servers agree" netlab_wait 15 netlab_same 1 2 3
    netlab_stop ksd3
    netlab_stop ksd2
    require "server 1 has no quorum" answers 1 /readyz '.reason != ""'
    start_agent 1
    require "it serves gm1 anyway" netlab_wait 60 netlab_registered 1
    stop_agent 1
    sed -i 's/lifetime_s = 7200/lifetime_s = 4000/' ksd1.conf
    kill -HUP "$(cat ksd1.pid)"
    require "it refuses the edit" logs ksd1 'POLICY_REFUSED.*no quorum'
    netlab_in ks1 curl --noproxy "*" -sk -o /dev/null -X POST -H 'Authorization: Bearer wrong' \
        https://10.1.11.2:8443/v1/groups/pending/rekey
    netlab_api 1 /v1/events | jq '[.events[].seq] | max' | expect last_event
    netlab_stop ksd1
    cp -a ks[124].* ksd?.conf gm?.conf* ./*.sock.* psk secret backup.key $out
    date +%s | expect time_s
}

follow_restored_cluster() {
    rm -r ks1.data
    sed -i 's/peers = .*secret";//' ksd1.conf
    require "the backup is restored" netlab_in ks1 "$NETLAB_BIN/ksd" -c ksd1.conf --restore backup
    start_server 1
    require "the restored server is ready" has_quorum 1
    netlab_api 1 /v1/cluster | jq -r '.cluster_id | ascii_downcase' | expect successor_id
    start_agent 2
    require "gm2 registers with it" netlab_wait 60 netlab_registered 2
    stop_agent 2
    cp -a gm2.conf.state $out/successor.state
}

issue_certificate() { # NAME [OPENSSL_OPTION...]
    openssl req -x509 -config /dev/null -newkey rsa:2048 -nodes -subj "/CN=$1" -keyout "$1.pkcs8" \
        -out "$1.pem" "${@:2}" 2> /dev/null
}

# An agent stores the server's time only if it has a certificate, and send counters only in a counter mode.
use_certificates_and_gcm() {
    local suffix trust="trust_anchors = ( \"$PWD/ca.pem\" );"
    netlab_stop ksd1
    rm -r ks1.data gm2.conf*
    issue_certificate ca -addext basicConstraints=critical,CA:TRUE -addext keyUsage=keyCertSign
    issue_certificate ks1 -CA ca.pem -CAkey ca.pkcs8 -addext subjectAltName=IP:10.1.11.2,DNS:ks1.test
    issue_certificate gm2 -CA ca.pem -CAkey ca.pkcs8 -addext subjectAltName=IP:10.1.14.2
    NETLAB_IKE="certificate = \"$PWD/ks1.pem\"; private_key = \"$PWD/ks1.pkcs8\";" \
        netlab_ksd_conf 1 aes256-gcm16
    echo "$trust" >> ksd1.conf
    AGENT_SETTINGS=handwritten netlab_gm_conf 2 ks1.test # The archive has both kinds of file.
    start_server 1
    require "a new single server is ready" has_quorum 1
    start_agent 2
    require "gm2 registers with its key" netlab_wait 10 netlab_registered 2
    stop_agent 2
    for suffix in keys traces; do cp -a gm2.sock.$suffix $out/gcm.sock.$suffix; done # This handover has sender IDs.
    sed -i "s|^psk_file.*|certificate = \"$PWD/gm2.pem\"; private_key = \"$PWD/gm2.pkcs8\"; $trust|
            s|tun = \"gdoi0\";|& counter_file = \"$out/gcm.counters\";|" gm2.conf
    start_agent 2
    require "gm2 registers with its certificate" netlab_wait 10 netlab_registered 2
    netlab_in h2 ping -q -c 3 -W 1 192.168.13.10 > /dev/null # It needs no reply.
    netlab_api 1 /v1/groups/G1/policy | jq -r '.teks[0].spi' | expect gcm_spi
    stop_agent 2
    cp -a gm2.conf.state $out/certificate.state
    cp -a ks1.data/certificate.met $out
}

write_archive() {
    rm -f $out/*/store/lock.mdb $out/*/ksd.sock
    find $out -type f -size +64k -exec fallocate --dig-holes {} \;
    # The POSIX format keeps the nanoseconds of the state file's modification time, which its mark refers to.
    tar -C $out --format=posix --sparse --sort=name --numeric-owner -c . |
        gzip -9n > "$root/tests/vectors/$commit-files.tar.gz"
}

configure_servers
expect boot_id < /run/boot_id
form_cluster
copy_server_3
run_agents
lose_quorum
follow_restored_cluster
use_certificates_and_gcm
write_archive
e2e_end
