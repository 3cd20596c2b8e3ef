#!/usr/bin/env bash
# A member that has no address in its configuration, as behind PPPoE or DHCP: it takes the one towards its key servers and follows it.
# With a name that its pre-shared key may claim it is one member all the time.
# Checks "Names of members with pre-shared keys" (docs/security/model.md): a key authenticates the names listed with it.
set -u
E2E=qac
. "$(dirname "$0")/../../lib/e2e.sh"

show() { "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm1.conf" show crypto gdoi json | jq -r ".$1"; }
is_at() { [ "$(show member.address)" = "$1" ]; }
pings_h2() { netlab_in h1 ping -q -c 2 -i 0.1 -W 1 192.168.14.10; }
members() { netlab_api 1 /v1/groups/G1/members; }
known_at() { members | grep -q "\"$1:848\""; }
one_each() { [ "$(members | jq '.members | length')" = 2 ]; }
gm=$(netlab_ns gm1) wan=$(netlab_ns wan)
# lease OLD NEW: the provider takes one away and gives the other.
lease() {
    [ -z "$1" ] || ip -n "$gm" addr del "$1/24" dev wan0
    ip -n "$gm" addr add "$2/24" dev wan0
    ip -n "$gm" route replace default via 10.1.13.1
    ip -n "$wan" route replace 192.168.13.0/24 via "$2"
}

netlab_up 2 1
netlab_psk > /dev/null
netlab_ksd_conf 1
sed -i 's|secret_file = "\([^"]*\)"; }|secret_file = "\1"; names = [ "*.example.net" ]; }|' "$NETLAB_DIR/ksd1.conf"
sed -i 's|members = \[|members = [ "branch13.example.net",|' "$NETLAB_DIR/ksd1.conf"
netlab_gm_conf 1 10.1.11.2
netlab_gm_conf 2 10.1.11.2
sed -i 's/address = "10.1.13.2";/name = "branch13.example.net";/' "$NETLAB_DIR/gm1.conf"
e2e_start_ksd
check "the key server is ready" e2e_ready
ip -n "$gm" addr del 10.1.13.2/24 dev wan0
netlab_start_gm 1
netlab_start_gm 2
waits() { [ "$(show member.waits_for)" = 'a route to the key servers' ]; }
check "without an address the member waits for a way" netlab_wait 10 waits
lease '' 10.1.13.2
check "with one it registers from there" netlab_wait 20 netlab_registered 1
check "the other member, too" netlab_wait 20 netlab_registered 2
check "it says so" is_at 10.1.13.2
check "hosts answer each other" netlab_wait 10 pings_h2
before=10.1.13.2
for next in 10.1.13.77 10.1.13.78 10.1.13.2; do
    lease $before $next
    check "moved to $next it registers from there" netlab_wait 10 is_at $next
    check "the key server sends its rekeys there" netlab_wait 20 known_at $next
    check "and knows it as one member" one_each
    check "hosts answer each other" netlab_wait 10 pings_h2
    before=$next
done
netlab_ksctl 1 rekey G1 > /dev/null
hears() { [ "$(show rekeys.received)" -ge 1 ]; }
check "a rekey comes to the new address" netlab_wait 15 hears
e2e_end
