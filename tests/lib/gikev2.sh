# gikev2.sh - what the G-IKEv2 end-to-end scripts share. Sourced after e2e.sh.
# shellcheck shell=bash

api_json() { netlab_api "$1" "$2" | json_test "$3" > /dev/null; } # SERVER PATH FILTER
member_is() { api_json "$1" "/v1/groups/G1/members/$2" "$3"; }             # SERVER IDENTITY FILTER
agent() { "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm$1.conf" "${@:2}"; }    # N COMMAND...
use_gikev2() { echo 'protocol = "gikev2";' >> "$NETLAB_DIR/gm$1.conf"; }   # N
registrations() { e2e_log_count "gm$1" GM_REGS_COMPL; }                    # N
has_registered() { [ "$(registrations "$1")" -ge "$2" ]; }                 # N TIMES
reaches() { netlab_in "h$1" ping -q -c 1 -W 1 "192.168.$((12 + $2)).10"; } # FROM TO
change_group() { # SERVER JSON [QUERY]
    netlab_in "ks$1" curl -fsS --unix-socket "$NETLAB_DIR/ks$1.data/ksd.sock" -X PATCH -H 'Content-Type: application/json' \
        -H 'If-Match: *' -o /dev/null -d "$2" "http://localhost/v1/policy/groups/G1${3:-}"
}

# rekey SERVER: requests a rekey and waits until its delivery is over.
rekey() {
    local seq
    seq=$(netlab_api "$1" /v1/groups/G1 | jq .seq)
    netlab_ksctl "$1" rekey G1 &> /dev/null &&
        netlab_wait 30 api_json "$1" /v1/groups/G1 ".last_rekey.seq > $seq and .last_rekey.duration_ms != null"
}

start_ping() { netlab_start ping h1 ping -i 0.05 192.168.14.10; }
# Waits for two more seconds of traffic, and checks that every request was answered.
stop_ping() {
    netlab_wait 10 e2e_answers ping $(($(grep -c 'bytes from' "$NETLAB_DIR/ping.log") + 40))
    netlab_stop ping INT
    check "$1" e2e_each_answered ping 40
    rm "$NETLAB_DIR/ping.log"
}
