#!/usr/bin/env bash
# Follows docs/cisco/import-ios.md and migrate.md under traffic: import, follow, move, lead, change algorithms.
# ks1 is Quorate, and ksd also plays the old key server, ks2. Sites 1 and 2 run gm-agent; sites 3 and 4 are simulated routers
# (tests/lib/ios_member.c). Sites 1 and 3 start on the old server. Only the TEK lifetime is shortened, so the script mostly waits.
set -u
E2E=qmg
# shellcheck source=tests/lib/e2e.sh
. "$(dirname "$0")/../../lib/e2e.sh"
router=${QUORATE_BUILD:-$root/build/check}/tests/ios_member
new=10.1.11.2 old=10.1.12.2 legacy=true
life=180 # The renewal, at half of this, is 26 s ahead of the routers' re-registration.
cd "$NETLAB_DIR" || exit 1
umask 077

await() { # COMMAND...: polls slowly, for one TEK lifetime.
    local end=$((SECONDS + life))
    until "$@" > /dev/null 2>&1; do
        [ $SECONDS -lt $end ] || { "$@"; return; }
        sleep 0.9
    done
}
prints() { "${@:2}" > output 2>&1; grep -Eq "$1" output || { cat output; return 1; }; } # PATTERN COMMAND...
omits() { "${@:2}" > output 2>&1 && ! grep -E "$1" output; }
reload() { kill -HUP "$(cat ksd1.pid)"; }
start_server() { # N ADDRESS
    "$NETLAB_BIN/ksctl" policy import "$root/tests/unit/ios/samples/installed.cfg" --out "imported$1" --address "$2" \
        --accept local-acl > /dev/null || return 1
    sed -i "s/lifetime_s = 3600; };/lifetime_s = $life; }; short_lifetimes = true;/" "imported$1/policy.conf"
    netlab_ksd_conf "$1"
    sed -i -e '/^ike = /,$d' -e "s/listen = \"$2\";/listen = \"0.0.0.0\"; advertise = \"$2\";/" "ksd$1.conf"
    sed 's/proposals = \[ [^ ]*/&, "aes256-sha256-ecp256"/' "imported$1/node.conf" >> "ksd$1.conf"
    netlab_start "ksd$1" "ks$1" "$NETLAB_BIN/ksd" -c "$NETLAB_DIR/ksd$1.conf"
    netlab_wait 60 netlab_api "$1" /readyz
}
start_agent() { # N SERVER...
    netlab_stop "gm$1"
    netlab_gm_conf "$@"
    echo "legacy = $legacy;" >> "gm$1.conf"
    netlab_start_gm "$1"
    netlab_wait 20 netlab_registered "$1"
}
start_router() { # N SERVER...
    netlab_in "gm$1" sysctl -qw net.ipv4.icmp_echo_ignore_all=1 # Only pings in ESP are answered.
    netlab_start "gm$1" "gm$1" "$router" "10.1.$((12 + $1)).2" 3333 aes128-sha1-modp1536 "$(cat psk)" "${@:2}"
    netlab_wait 20 grep -q '^registered' "gm$1.log"
}
start_ping() { # AGENT ROUTER
    local address=10.1.$((12 + $2)).2
    check "site $1 reaches router $2" netlab_wait 5 netlab_in "h$1" ping -n -c 1 -W 2 "$address"
    netlab_start "ping$1$2" "h$1" ping -n -i 0.5 "$address"
}
lost_nothing() { # AGENT ROUTER
    local name=ping$1$2 count
    count=$(($(e2e_log_count "$name" 'bytes from') + 2))
    netlab_wait 10 e2e_answers "$name" $count
    netlab_stop "$name" INT
    e2e_each_answered "$name" $count && rm "$name.log"
}
connect_to_provider() { netlab_in h2 timeout "$2" bash -c "LC_ALL=C; : < /dev/tcp/10.1.14.1/$1"; echo "status $?"; } # PORT SECONDS
teks() { netlab_api "$1" /v1/groups/G1/policy | json_test -c '[.teks[].spi] | sort'; }
same_teks() { local ours; ours=$(teks 1) && [ "$ours" = "$(teks 2)" ]; }
registrations() { sed -n 's/^registered with //p' "gm$1.log" | xargs; }

netlab_up 4 2
e2e_one_lan ks1 ks2 gm1 gm2 gm3 gm4
printf example-only > psk
require "Quorate starts with the imported node settings" start_server 1 $new
require "the old key server starts" start_server 2 $old
check "the dry run prints the routers' local ACL" prints 'deny tcp any eq 179 any' netlab_ksctl 1 policy apply imported1/policy.conf --dry-run
for n in 1 2; do require "ks$n applies the imported policy" netlab_wait 20 netlab_ksctl $n policy apply imported$n/policy.conf; done
require "an agent registers with the old server" start_agent 1 $old
require "a router registers with the old server" start_router 3 $old $new
start_ping 1 3

echo "# 1. Check compatibility"
check "the probe asks for upstream.legacy" await prints '!.*upstream.legacy' netlab_ksctl 1 upstream probe G1 $old

echo "# 2. Follow the upstream servers"
check "the proposed upstream section allows SHA-1" grep -q "# upstream = .* legacy = true; };" imported1/policy.conf
netlab_ksctl 1 policy show | sed -n '/^groups = /,/^);/p' |
    sed "s/name = \"G1\";/& upstream = { servers = ( \"$old\" ); legacy = true; policy_checked = true; };/" >> ksd1.conf
reload
require "the group follows" await netlab_ksctl 1 upstream follow G1
check "the status warns against moving a site yet" prints 'move no site' netlab_ksctl 1 show upstream
require "the warning ends" await omits 'move no site' netlab_ksctl 1 show upstream
check "only upstream TEKs remain" netlab_wait 5 same_teks
require "a spare agent registers with Quorate" start_agent 2 $new
require "a spare router registers with Quorate" start_router 4 $new
start_ping 1 4
start_ping 2 3
start_ping 2 4

echo "# 3. Move the sites"
netlab_in gm3 nft "table ip block { chain in { type filter hook input priority 0; ip saddr $old udp sport 848 drop; }; }"
require "the router misses a rekey and moves" await grep -q "registered with $new" gm3.log
check "the spare router received that key in a rekey" grep -q '^rekey.* 1 new' gm4.log
for n in 3 4; do check "no loss between the old server's agent and router $n" lost_nothing 1 $n; done
require "the agent moves" start_agent 1 $new $old
start_ping 1 3
netlab_ksctl 2 show crypto gdoi ks members > members
check "no site is registered only upstream" prints 'only upstream: 0' netlab_ksctl 1 upstream compare G1 members
check "the health report flags SHA-1" prints 'legacy algorithm' netlab_ksctl 1 show readyz

echo "# 4. Take over key generation"
require "the cluster leads, with no site left upstream" netlab_ksctl 1 upstream lead G1 --left 0 --list members
netlab_stop ksd2
last_shared=$(awk '/^TEK/ { spi = $2 } END { print spi }' gm4.log)
require "the routers switch to the last shared TEK" await grep -q "sending with $last_shared" gm4.log

echo "# 5. Change to modern algorithms"
sed -i -e 's/upstream = {[^}]*};//' -e 's/"aes128-sha1"/"aes256-sha256"/' -e 's/"sha1"/"sha256"/' -e 's/"aes128"/"aes256"/' ksd1.conf
reload
for n in 3 4; do require "router $n receives the new KEK" await grep -q 'KEK signed with SHA-2' gm$n.log; done
rekeys=$(e2e_log_count gm4 '^TEK')
check "BGP reaches the provider in cleartext" prints 'Connection refused' connect_to_provider 179 20
check "other TCP ports do not" prints 'status 124' connect_to_provider 180 3
check "no loss between the moved agent and the moved router" lost_nothing 1 3
require "an agent restarts while the routers still send with SHA-1" start_agent 1 $new
start_ping 1 3
for n in 3 4; do require "router $n sends with the new transform" await grep -q 'AES-256 and SHA-2' gm$n.log; done
check "Quorate's scheduled rekey arrives under the new KEK" await e2e_log_at_least gm4 '^TEK' $((rekeys + 1))
check "no loss at the restarted agent" lost_nothing 1 3
require "the last SHA-1 TEK expires" await omits 'esp-sha-hmac' netlab_ksctl 1 show crypto gdoi ks policy
sed -i -e 's/legacy = true;//' -e 's/"aes128-sha1-modp1536", //' ksd1.conf
reload
check "the group drops the legacy setting" await grep -q 'POLICY_CHANGED.*legacy' ksd1.log
legacy=false
require "an agent registers without it" start_agent 1 $new
start_ping 1 4
check "no loss at that agent" lost_nothing 1 4

for n in 3 4; do check "no loss between the spare agent and router $n throughout" lost_nothing 2 $n; done
check "the moved router registered once with each server" [ "$(registrations 3)" = "$old $new" ]
check "the spare router never re-registered" [ "$(registrations 4)" = $new ]
check "the spare agent never re-registered" e2e_registered_once gm2
e2e_end
