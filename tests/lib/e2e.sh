# e2e.sh - what the end-to-end scripts share: the laboratory's network, checks, an end. Sourced; the caller sets E2E (prefix).
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
: "${QUORATE_BIN:=$root/build/dev/bin}"
NETLAB=$E2E-$$
NETLAB_DIR=$(mktemp -d -p "${QUORATE_LAB_PARENT:-}") # See run_test.sh.
NETLAB_BIN=$QUORATE_BIN
NETLAB_PATIENCE=4
. "$root/deploy/netlab.sh"
. "$root/tests/lib/check.sh"
AGENT_UNIT=$root/deploy/systemd/gm-agent.service
# The backend is fixed, so that a script tests the same on every kernel. tests/vm has the default, which selects xfrm.
# An upgrade test sets ENROLLED_BY to the programs of a release, before it configures its first agent.
enrolled_template() {
    local file=$NETLAB_DIR/enrolled.template
    { flock 9 && { [ -s "$file" ] || "$root/tests/lib/enrol_once.sh" "${ENROLLED_BY:-$QUORATE_BIN}" >&9; }; } 9>> "$file" &&
        sed 's/backend = "auto"/backend = "user"/' "$file"
}
. "$root/tests/lib/enrolled.sh"
trap netlab_down EXIT
# run_test.sh provides this file and validates it. A script that is run directly does both itself.
[ -n "${QUORATE_HEALTH_LOG:-}" ] || { export QUORATE_HEALTH_LOG=$NETLAB_DIR/health.jsonl; install -m 666 /dev/null "$QUORATE_HEALTH_LOG"; }
[ -z "${QUORATE_DESCRIBED:-}" ] || . "$root/tests/lib/described.sh"

e2e_end() {
    netlab_down
    [ -z "${QUORATE_DESCRIBED:-}" ] || check "requests and answers are as described" described_found
    [ ! -s "$NETLAB_DIR/health.jsonl" ] || check "health responses match the OpenAPI document" "$root/tests/lib/health/validate.sh" "$QUORATE_HEALTH_LOG"
    for log in "$NETLAB_DIR"/*.log; do
        check "no sanitizer finding or sandbox denial in $(basename "$log")" bash -c "! grep -Eq 'AddressSanitizer|runtime error:|LeakSanitizer|sandbox denied' $log"
    done
    [ "$failed" = 0 ] || for log in "$NETLAB_DIR"/*.log; do echo "--- $log"; tail -n 60 "$log"; done
    if [ -n "${QUORATE_KEEP_LAB:-}" ]; then echo "# kept $NETLAB_DIR"; else rm -rf "$NETLAB_DIR"; fi
    check_end
}
finish() { e2e_end; }
# e2e_direct N COMMAND...: where a proxy stands before key server N (described.sh), this goes past it: it cannot let through that nobody is there, a
# strange Host, the octets of a backup.
e2e_direct() {
    [ -z "${QUORATE_DESCRIBED:-}" ] || described_past "$1"
    "${@:2}"
    local code=$?
    [ -z "${QUORATE_DESCRIBED:-}" ] || described_before "$1"
    return $code
}

# e2e_start TEK_LIFE KEK_LIFE [TRANSFORM]: one key server, two members, both registered. Ends the script if that fails.
e2e_start() {
    local n
    netlab_up 2 1
    netlab_psk > /dev/null
    netlab_ksd_conf 1 "${3:-aes256-sha256}" "$1" "$2"
    netlab_gm_conf 1 10.1.11.2
    netlab_gm_conf 2 10.1.11.2
    # A registration tells whole seconds: of 6 that began just now, 5. A third of them before their end, and the jitter, is
    # just when the rekey of the third second comes. A second before their end is not.
    [ "$1" -ge 300 ] || for n in 1 2; do echo 'reregister_before_s = 1;' >> "$NETLAB_DIR/gm$n.conf"; done
    e2e_start_ksd
    check "the key server is ready" e2e_ready
    netlab_start_gm 1
    netlab_start_gm 2
    check "gm1 is registered" netlab_wait 30 netlab_registered 1
    require "gm2 is registered" netlab_wait 30 netlab_registered 2
}
# e2e_start_three [TEK_LIFE]: three key servers in one cluster, the first one primary; gm1 is registered there, gm2 at the second. Ends
# the script if that fails.
e2e_start_three() {
    netlab_up 2 3
    netlab_psk > /dev/null
    check "three key servers form one cluster" netlab_cluster 3 "$@"
    check "the first is primary" netlab_wait 10 netlab_is_primary 1
    netlab_members_of_three
    check "gm1 registers at the primary" netlab_wait 30 netlab_registered 1
    require "gm2 registers at a secondary" netlab_wait 30 netlab_registered 2
}
e2e_start_ksd() { netlab_start ksd1 ks1 "$NETLAB_BIN/ksd" -c "$NETLAB_DIR/ksd1.conf"; }
e2e_ready() { netlab_wait 30 netlab_api 1 /readyz; }
# e2e_within SECONDS COMMAND...: as netlab_wait, where the time is what is promised. It is strict on a machine that has nothing else to do.
e2e_within() {
    local load
    read -r load _ < /proc/loadavg
    load=$((1 + ${load%.*} / $(nproc)))
    NETLAB_PATIENCE=$((load < 4 ? load : 4)) netlab_wait "$@"
}
e2e_log_count() { grep -Ec "$2" "$NETLAB_DIR/$1.log"; }
# e2e_registered_once GM: one registration in its log; if not, says what the member saw.
e2e_registered_once() {
    [ "$(e2e_log_count "$1" GM_REGS_COMPL)" = 1 ] ||
        { grep -E 'REG|REKEY|UPDATED' "$NETLAB_DIR/$1.log" | sed "s/^/NOT OK - $1: /"; return 1; }
}
# e2e_log_at_least LOG PATTERN N
e2e_log_at_least() { [ "$(e2e_log_count "$1" "$2")" -ge "$3" ]; }
e2e_each_answered() { each_answered "$NETLAB_DIR/$1.log" "$2"; } # NAME LEAST
# With -c alone, ping waits only one interval for its last reply, whatever -W says, and reports a late reply as lost.
# With -w it continues until it has COUNT replies, so a real loss is a gap in their sequence numbers.
e2e_ping_start() { # NAME NAMESPACE COUNT LIMIT_S OPTION... ADDRESS
    : > "$NETLAB_DIR/$1.log"
    netlab_start "$1" "$2" ping -n -c "$3" -w "$4" "${@:5}"
}
e2e_ping_lost_none() { # NAME COUNT: waits for the ping to end.
    wait "$(< "$NETLAB_DIR/$1.pid")"
    rm "$NETLAB_DIR/$1.pid"
    e2e_each_answered "$1" "$2"
}
e2e_pings() { e2e_ping_start pings "h$1" 3 5 -i 0.05 "192.168.$((12 + $2)).10" && e2e_ping_lost_none pings 3; } # FROM TO
# e2e_answers NAME N: so many came; what a quick machine waits for before it tells a ping to end.
e2e_answers() { [ "$(grep -c 'bytes from' "$NETLAB_DIR/$1.log")" -ge "$2" ]; }
# e2e_one_lan SITE...: the nets of these routers on one bridge: unicast is routed as before, multicast reaches all.
e2e_one_lan() {
    local wan dev address net
    wan=$(netlab_ns wan)
    ip -n "$wan" link add br0 type bridge && ip -n "$wan" link set br0 up
    netlab_in wan sysctl -qw net.ipv4.conf.all.send_redirects=0 net.ipv4.conf.br0.send_redirects=0
    for dev in "$@"; do
        address=$(ip -n "$wan" -o -4 addr show dev "$dev" | awk '{ print $4 }')
        ip -n "$wan" addr flush dev "$dev"
        ip -n "$wan" link set "$dev" master br0
        ip -n "$wan" addr add "$address" dev br0
        net=${dev#gm}
        [ "$net" = "$dev" ] || ip -n "$wan" route add "192.168.$((12 + net)).0/24" via "10.1.$((12 + net)).2"
    done
}
# e2e_notify_socket: notify.sock, as a service manager's; each datagram becomes a line of notify.out.
e2e_notify_socket() {
    cat > "$NETLAB_DIR/notify.py" <<'PY'
import socket, sys
s = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
s.bind(sys.argv[1])
while True:
    print(s.recv(4096).decode().replace("\n", " "), flush=True)
PY
    python3 "$NETLAB_DIR/notify.py" "$NETLAB_DIR/notify.sock" > "$NETLAB_DIR/notify.out" &
    echo $! > "$NETLAB_DIR/notify.pid"
    netlab_wait 10 test -S "$NETLAB_DIR/notify.sock"
}
# Each member sends on each key with nonces of its own: the same one with other octets behind it is the end of GCM.
e2e_nonces_are_new() { # PCAP
    tcpdump -n -x -r "$1" esp 2> /dev/null | python3 -c '
import sys
seen, packets, twice, raw = {}, 0, 0, ""
def look(raw):
    global packets, twice
    p = bytes.fromhex(raw)
    if len(p) < 60: return
    esp = p[(p[0] & 15) * 4:]
    nonce, rest, src = (esp[:4], esp[8:16]), esp[16:48], ".".join(map(str, p[12:16]))
    packets += 1
    if seen.setdefault(nonce, (rest, src))[0] != rest:
        twice += 1
        if twice < 4: print("# SPI", nonce[0].hex(), "IV", nonce[1].hex(), "from", seen[nonce][1], "and", src)
for line in sys.stdin:
    if line.startswith("\t"): raw += "".join(line.split(":", 1)[1].split())
    else: look(raw); raw = ""
look(raw)
print("#", packets, "packets,", len(seen), "nonces,", twice, "sent twice")
sys.exit(twice != 0 or packets < 200)'
}
