#!/usr/bin/env bash
# Beside another key server: three of ours use its keys, sites change one by one, and everybody reads everybody all the while. A single ksd
# plays the other one; nothing in the messages tells it apart from another make. QUORATE_LONG=1: also on_loss = "hold".
set -u
E2E=qfo
. "$(dirname "$0")/../../lib/e2e.sh"

life=20 # seconds of a traffic key, there and here: a third before its end a member comes that missed the next one, a sixth all change
old=10.1.22.2

upstream() { netlab_api "$1" /v1/groups/G1/upstream; }
upstream_is() { upstream "$1" | json_test "$2"; } # N FILTER
newest_there() { netlab_api 4 /v1/groups/G1/policy | jq -r '.teks[-1].spi'; }
told_here() { # N: members here know the newest key of the other one
    local spi
    spi=$(newest_there) && upstream "$1" | json_test --arg spi "$spi" '.keys[] | select(.spi == $spi) | .told'
}
with() { "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm$1.conf" show crypto gdoi | grep -Eq "Registered with +: 10.1.($2).2"; } # N NETS
event_at() { netlab_api "$1" '/v1/events?limit=512' | json_test --arg name "$2" '.events[] | select(.name == $name)'; }
streams() { # BEGIN|END: from each site to the two others
    local a b bad=0
    for a in 1 2 3; do
        for b in 1 2 3; do
            [ "$a" = "$b" ] && continue
            if [ "$1" = begin ]; then
                netlab_start "ping$a$b" "h$a" ping -i 0.1 "192.168.$((12 + b)).10"
            else
                netlab_wait 5 e2e_answers "ping$a$b" 10
                netlab_stop "ping$a$b" INT
                e2e_each_answered "ping$a$b" 10 > "$NETLAB_DIR/lost" || { echo "# h$a to h$b"; tail -n 12 "$NETLAB_DIR/lost"; bad=1; }
                : > "$NETLAB_DIR/ping$a$b.log"
            fi
        done
    done
    return $bad
}

NETLAB_QUICK=1
netlab_up 3 4
netlab_psk > /dev/null
NETLAB_GROUP='replay = { window_ms = 0; };' NETLAB_CROWD='10.1.11.2", "10.1.12.2", "10.1.21.2' netlab_ksd_conf 4 aes256-sha256 $life
sed -i "s/10\.1\.14\.2/$old/" "$NETLAB_DIR/ksd4.conf"
netlab_start ksd4 ks4 "$NETLAB_BIN/ksd" -c "$NETLAB_DIR/ksd4.conf"
require "the other key server is ready" netlab_wait 30 netlab_api 4 /readyz

# a new group, whose configuration names the other one; of the sites it has the third alone at first
eval "$(declare -f netlab_ksd_cluster_conf | sed '1s/netlab_ksd_cluster_conf/plain_cluster_conf/')"
netlab_ksd_cluster_conf() {
    plain_cluster_conf "$@"
    [ "$1" = 1 ] || return 0
    sed -i -e "s/short_lifetimes = true;/&\n        upstream = { servers = ( \"$old\" ); };/" \
        -e 's|"10.1.13.0/24", "10.1.14.0/24", ||' "$NETLAB_DIR/ksd1.conf"
}
require "three of ours form one cluster" netlab_cluster 3 $life
check "members here are told the keys of the other one" netlab_wait 20 told_here 1
for n in 1 2 3; do netlab_gm_conf $n 10.1.11.2 10.1.12.2 $old; netlab_start_gm $n; done
for n in 1 2 3; do require "site $n is registered" netlab_wait 20 netlab_registered $n; done
check "the first two with the other one, as ours refuse them" with 1 22
check "the second as well" with 2 22
check "the third with ours" with 3 '1[12]'
netlab_wait 5 netlab_in h1 ping -q -c 1 -W 1 192.168.15.10
streams begin

# they change, by the two ways of docs/cisco/migrate.md
sed -i 's|members = \[ |&"10.1.13.0/24", "10.1.14.0/24", |' "$NETLAB_DIR/ksd1.conf"
kill -HUP "$(cat "$NETLAB_DIR/ksd1.pid")"
netlab_in gm1 nft "table ip block { chain in { type filter hook input priority 0; ip saddr $old udp sport 848 drop; }; }"
check "a site that hears no rekey of the other one registers with ours" netlab_wait $((life + 5)) with 1 '1[12]'
netlab_in gm1 nft delete table ip block
check "all members are called there" netlab_ksctl 4 clear members G1
check "and the second site registers with ours" netlab_wait 20 with 2 '1[12]'
printf 'Group Member ID    : %s GM Version: 1.0.16\n' 10.1.14.2 10.1.16.2 10.1.11.2 > "$NETLAB_DIR/members"
compared() { netlab_ksctl 1 json upstream compare G1 "$NETLAB_DIR/members" | json_test '.only_there == ["10.1.16.2"] and .both == ["10.1.14.2"] and .key_servers == ["10.1.11.2"]'; }
check "who has not changed yet is told, and our own key server is no site" compared
check "no ping was lost between any two sites" streams end

# our primary dies in the second of a push
streams begin
before=$(newest_there)
another_key() { different_value "$(newest_there)" "$before"; }
netlab_ksctl 4 rekey G1 > /dev/null
check "a rekey there" netlab_wait 10 another_key
netlab_stop ksd1 KILL
check "another primary tells it to members" netlab_wait 10 told_here 2

# the other one is cut off until its last key ends
ip -n "$(netlab_ns wan)" link set ks4 down
check "the cluster makes the next key itself" netlab_wait $((life + 5)) upstream_is 2 '.keys_made == "here" and .why == "lost"'
check "and says so" netlab_wait 5 event_at 2 KS_UPSTREAM_LOST
NETLAB_PATIENCE=1 netlab_wait 5 false # until that key is in use
check "no ping was lost" streams end

# back, and away again
ip -n "$(netlab_ns wan)" link set ks4 up
netlab_start ksd1 ks1 "$NETLAB_BIN/ksd" -c "$NETLAB_DIR/ksd1.conf"
require "the killed one is ready again" netlab_wait 20 netlab_api 1 /readyz
follows() { netlab_ksctl 1 upstream follow G1; }
streams begin
check "the operator says follow" netlab_wait 10 follows
check "members have the other one's key again" netlab_wait 10 told_here 2
netlab_ksctl 2 show upstream
netlab_ksctl 2 show crypto gdoi ks coop | sed -n '/Upstream/,$p'
not_here() { ! netlab_ksctl 3 rekey G1 2> "$NETLAB_DIR/said" && grep -q "external key server $old generates .*; run the command there" "$NETLAB_DIR/said"; }
check "a rekey is refused, and the one to ask named" not_here
guessed() { # the list says that one is left, the operator none
    netlab_ksctl 3 upstream lead G1 --left 0 --list "$NETLAB_DIR/members" 2> "$NETLAB_DIR/said" && return 1
    grep -q '10\.1\.16\.2' "$NETLAB_DIR/said" && upstream_is 3 '.keys_made == "there"'
}
check "who thinks that nobody is left is told who is" guessed
lead() { netlab_ksctl 3 upstream lead "$@" > "$NETLAB_DIR/said" 2>&1; } # GROUP [--left N]
refused() { # all of these, and nothing changes
    local n
    for n in x -1 3.5 131073 99999999999999999999; do
        lead G1 --left $n && return 1
        grep -q 'expected the number of members.* 0 to 131072' "$NETLAB_DIR/said" || return 1
    done
    ! lead G1 && ! lead G9 --left 1 && grep -q 'Group not found' "$NETLAB_DIR/said" && upstream_is 3 '.keys_made == "there"'
}
check "a number that cannot be is refused" refused
check "the operator says lead, and how many are left" lead G1 --left 1
check "and is told who cannot read whom" grep -q 'the members still upstream (1)' "$NETLAB_DIR/said"
check "the next key is ours" netlab_wait 5 upstream_is 1 '.keys_made == "here" and .why == "asked"'
twice() { ! lead G1 --left 1 && grep -q 'already generates its keys' "$NETLAB_DIR/said"; }
check "a group that does not follow has nothing to take back" twice
check "a key server whose file names nobody follows again" netlab_wait 10 netlab_ksctl 3 upstream follow G1
check "members have the other one's key once more" netlab_wait 10 told_here 2
check "the operator says lead, with the list" netlab_ksctl 3 upstream lead G1 --left 1 --list "$NETLAB_DIR/members"
check "no ping was lost" streams end
[ -n "${QUORATE_LONG:-}" ] || e2e_end

# on_loss = "hold": nobody makes a key, and members have none
sed -i 's/upstream = { /&on_loss = "hold"; /' "$NETLAB_DIR/ksd1.conf"
kill -HUP "$(cat "$NETLAB_DIR/ksd1.pid")"
check "the operator says follow, and hold" netlab_wait 10 follows
check "members are told" netlab_wait 10 told_here 2
ip -n "$(netlab_ns wan)" link set ks4 down
no_keys() { ! netlab_registered 1 && ! netlab_registered 3; }
check "members have no key when the last one has ended" netlab_wait $((3 * life)) no_keys
check "and the group still follows" upstream_is 2 '.keys_made == "there" and .member.state == "alone"'
check "hosts do not reach each other" bash -c "! ip netns exec $(netlab_ns h1) ping -q -c 2 -i 0.2 -W 1 192.168.15.10 > /dev/null"
ip -n "$(netlab_ns wan)" link set ks4 up
check "they have the next one when the other key server is back" netlab_wait 90 netlab_in h1 ping -q -c 2 -i 0.2 -W 1 192.168.15.10
e2e_end
