#!/usr/bin/env bash
# A key server configured only by environment variables: what enrolment and the API certificate advertise, and invalid settings.
set -u
E2E=qad
. "$(dirname "$0")/../../lib/e2e.sh"
dir=$NETLAB_DIR
netlab_up 1 1
netlab_in ks1 ip address add 172.16.0.1/32 dev lo
netlab_in wan ip route add 172.16.0.1 via 10.1.11.2
echo '10.1.11.2 ks.example.net' > "$dir/hosts"
# shellcheck disable=SC2016 # "ip netns exec" unshares the mount namespace.
with_hosts=(sh -c 'mount --bind "$0" /etc/hosts && exec "$@"' "$dir/hosts")
(umask 077 && echo 'groups = ( { name = "G1"; identity = 3333; server_address = "10.1.11.2";
    policy = ( { src = "192.168.0.0/16"; dst = "192.168.0.0/16"; } ); } );' > "$dir/policy.conf")
export KSD_NODE_DATA_DIR=$dir/ks1.data KSD_NODE_NODE_KEY_FILE=$dir/ks1.key KSD_API_LISTEN=127.0.0.1,0.0.0.0
export KSD_NODE_LISTEN=10.1.11.2 KSD_CLUSTER_LISTEN=172.16.0.1 RES_OPTIONS='timeout:1 attempts:1'

start() { # VARIABLE=VALUE...
    netlab_stop ksd1
    netlab_start ksd1 ks1 "${with_hosts[@]}" env "$@" "$NETLAB_BIN/ksd" -c "$dir/policy.conf" --init
    e2e_ready
}
enrols() { # SERVER EXPECTED
    netlab_ksctl 1 enrol token G1 10.1.13.2 |
        netlab_in gm1 "${with_hosts[@]}" "$NETLAB_BIN/gm-agent" -c "$dir/gm1.conf" enrol --force --server "$1" --token - >> "$dir/enrol.log" 2>&1 &&
        grep -qxF "servers = ( \"$2\" );" "$dir/gm1.conf"
}
says() { # STATUS MESSAGE OPTION VARIABLE=VALUE...
    netlab_in ks1 timeout 60 env "${@:4}" "$NETLAB_BIN/ksd" -c "$dir/policy.conf" "$3" > "$dir/says.log" 2>&1
    [ $? = "$1" ] && head -n 1 "$dir/says.log" | grep -q "$2"
}

require "a server with a separate Raft network starts" start
check "enrolment hands out the GDOI address" netlab_wait 10 enrols 172.16.0.1 10.1.11.2
require "it restarts with a name and port" start KSD_NODE_{LISTEN=0.0.0.0,ADVERTISE=ks.example.net:849} \
    KSD_CLUSTER_{LISTEN=0.0.0.0,ADVERTISE=172.16.0.1}
check "enrolment by name hands out both" netlab_wait 5 enrols ks.example.net ks.example.net:849
status_has() { netlab_ksctl 1 cluster status | grep -q "$1"; }
check "cluster status shows them" netlab_wait 5 status_has ' ks.example.net:849$'
netlab_ksctl 1 cluster authority > "$dir/ca.pem"
check "the API certificate is valid for the name" netlab_wait 5 \
    netlab_in gm1 "${with_hosts[@]}" curl --noproxy '*' --cacert "$dir/ca.pem" https://ks.example.net:8443/readyz
: > "$dir/hosts"
check "a branch that cannot resolve the name uses the address" enrols 10.1.11.2 10.1.11.2:849
check "it prints a warning" grep -q 'cannot use the key server name ks.example.net' "$dir/enrol.log"
netlab_stop ksd1

cp -a "$dir/ks1.data" "$dir/before"
for option in -t --init; do
    check "ksd $option: a wildcard with nothing to advertise" says 2 'KSD_CLUSTER_LISTEN.*wildcard.*cluster.advertise' $option \
        KSD_{NODE,CLUSTER}_LISTEN=0.0.0.0
done
check "ksd -t: an unresolvable name" says 0 'cannot resolve ks.invalid' -t KSD_NODE_ADVERTISE=ks.invalid
for name in a b; do
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=ks -keyout "$dir/$name.key" -out "$dir/$name.pem" 2> /dev/null
done
mismatch=("KSD_API_CERTIFICATE_FILE=$dir/a.pem" "KSD_API_KEY_FILE=$dir/b.key")
check "ksd -t: a certificate that does not match its key" says 2 'a.pem.*b.key.*does not match' -t "${mismatch[@]}"
check "ksd -t: a matching pair" says 0 . -t "${mismatch[@]/b.key/a.key}"
check "the failures left the data unchanged" diff -r -x ksd.sock "$dir/before" "$dir/ks1.data"
mv "$dir/ksd1.log" "$dir/earlier.log"
check "a server with that mismatch still serves members" start "${mismatch[@]}"
check "its first log line names the cause" grep -q 'does not match' <(head -n 1 "$dir/ksd1.log")
e2e_end
