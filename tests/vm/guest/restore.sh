# shellcheck shell=bash
# restore.sh - three key servers are lost, and a backup from before the rollout is restored under traffic.
# The backup lacks encrypt mode, an ACL entry and the removal of site 3. Sites 1 and 2 keep running, and site 4 is offline.
# Checks "Revoked means out" (docs/security/model.md) by observing only the WAN and the hosts.
. /suite/sites.sh
export STATE_DIRECTORY=$NETLAB_DIR
mkdir -p /dev/shm "$NETLAB_DIR"
cd "$NETLAB_DIR" || exit
umask 077
finish() { ctl 1 status; suite_end; exit; }

ctl() { KSCTL_SERVER=$NETLAB_DIR/ksd$1.sock netlab_ksctl "$@" < /dev/null; }
prints() { # REGEX COMMAND...
    local output
    output=$("${@:2}" 2>&1)
    [[ $output =~ $1 ]] || { echo "$output"; return 1; }
}
is_healthy() { prints '^Status: healthy' ctl "$1" status; }
is_unconfirmed() { prints '^..  "state": "degraded".*"restore-unconfirmed"' ctl "$1" status --json; }

# Two settings differ from the defaults, because RSA keys and frequent heartbeats are slow to emulate.
configure_server() {
    local address
    address=$(netlab_ks_net "$1").2
    cat > "ksd$1.conf" <<CONF
node = { listen = "$address"; data_dir = "$PWD/ks$1.data"; node_key_file = "$PWD/ks$1.key";
         backup_key_file = "$PWD/backup.key"; timer_dir = "$PWD/timers"; };
api = { socket = "$PWD/ksd$1.sock"; };
cluster = { listen = "$address"; election_ms = 2000; };
signing = { algorithm = "ecdsa256"; };
CONF
    mkdir "ks$1.data"
}
start_server() { netlab_start "ksd$1" "ks$1" ksd -c "$PWD/ksd$1.conf" && netlab_wait 60 ctl "$1" show livez; }
join_others() {
    local n
    netlab_wait 60 ctl 1 show readyz || return
    for n in 2 3; do
        start_server $n && ctl $n cluster join 10.1.11.2 "$(ctl 1 cluster token)" && netlab_wait 60 ctl $n show readyz &&
            netlab_wait 60 prints "\"voters\": $n" ctl 1 cluster status --json || return
    done
}
create_cluster() {
    sed 's/10\.48\.0\.11";/10.1.11.2"; mode = "receive-only";/' /suite/group.conf > group.conf
    start_server 1 && ctl 1 cluster init && join_others && ctl 1 policy apply group.conf
}
enrol() {
    netlab_in "gm$1" gm-agent -c "$PWD/gm$1.conf" enrol --server 10.1.11.2 --token "$(ctl 1 enrol token G1 "10.1.$((12 + $1)).2")" &&
        sed -i "s|/run/quorate/gm-agent.sock|$PWD/gm$1.sock|" "gm$1.conf" && start_gm "$1" && netlab_wait 60 netlab_registered "$1"
}
extend_acl() {
    ctl 1 policy export | sed 's|policy = (|& { src = "172.16.0.0/12"; dst = "172.16.0.0/12"; },|' > group.conf && ctl 1 policy apply group.conf
}
restore() {
    local n
    for n in 1 2 3; do netlab_stop ksd$n KILL && rm -r ks$n.data ks$n.key && mkdir ks$n.data || return; done
    netlab_in ks1 ksd -c "$PWD/ksd1.conf" --restore "$PWD/backup" && start_server 1
}
# hold_requests add|del SITE...: the key servers' rekeys still reach these sites, but the sites cannot register.
hold_requests() {
    local site server
    for site in "${@:2}"; do
        for server in 10.1.{11,12,21}.2; do echo "rule $1 from 10.1.$((12 + site)).2 to $server blackhole"; done
    done | ip -n q-wan -batch -
}

added() { echo "172.16.$((12 + $1)).10"; }
pings_added() { reach "h$1" -I "$(added "$1")" "$(added "$2")"; } # FROM TO
watch_wan() {
    netlab_capture clear wan any -Q in \
        'not ip proto 50 and ((src net 192.168.0.0/16 and dst net 192.168.0.0/16) or (src net 172.16.0.0/12 and dst net 172.16.0.0/12))'
}
is_empty() { # CAPTURE: stops it, and prints its first packets.
    netlab_stop "$1" && grep -q '^0 packets dropped by kernel' "$1.log" && tcpdump -n -c 5 -r "$1.pcap" > packets && ! grep . packets
}
crosses_in() { # cleartext|esp COMMAND...
    local form=cleartext
    watch_wan && "${@:2}" && netlab_stop clear || return
    [ "$(netlab_count clear.pcap icmp)" != 0 ] || form=esp
    [ $form = "$1" ]
}
# A missing reply would prove too little, because the other sites accept an old key for longer than they send with it.
hears_site_3() { [ "$(seen "h$1" eth0 "src $(host 3)" reach h3 "$(host "$1")")" != 0 ]; }
site_3_is_out() { ! hears_site_3 1 && ! hears_site_3 2; }
has_switched() { different_value "$(sends_on "$1")" "$old_key"; }
has_replies() { [ "$(log_count "$1" 'bytes from')" -ge "$2" ]; }
lost_none() { # PING: it must still be answered, because an outage at the end leaves no gap in the sequence numbers.
    netlab_wait 10 has_replies "$1" $(($(log_count "$1" 'bytes from') + 5)) && netlab_stop "$1" INT && each_answered "$1.log" 100 > losses
    local status=$?
    echo "$(grep -c answers losses) pings were lost or duplicated" && cat losses
    return $status
}

netlab_up 4 3
for n in 1 2 4; do
    at gm$n "addr add 172.16.$((12 + n)).1/24 dev lan0"
    at h$n "addr add $(added $n)/24 dev eth0"
    at wan "route add 172.16.$((12 + n)).0/24 via 10.1.$((12 + n)).2"
done
netlab_psk > backup.key
for n in 1 2 3; do configure_server $n; done
require "three key servers have a group in receive-only mode" create_cluster
for n in 1 2 3 4; do require "site $n enrols" enrol $n; done
require "the capture sees cleartext in receive-only mode" crosses_in cleartext pings 1 2
require "a backup is taken" ctl 1 cluster backup "$PWD/backup"

for mode in passive encrypt; do require "the group changes to $mode mode" netlab_wait 90 ctl 1 policy mode $mode; done
require "status is healthy" netlab_wait 90 is_healthy 1
for n in 2 3 4; do require "site $n exchanges ESP with site 1, and no cleartext" crosses_in esp pings $n 1; done
require "the capture sees cleartext between networks outside the ACL" crosses_in cleartext pings_added 1 2
netlab_stop gm4
require "those networks are added to the ACL while site 4 is offline" extend_acl
require "their cleartext ends" netlab_wait 60 crosses_in esp pings_added 1 2
require "host 1 receives packets from site 3" hears_site_3 1
require "site 3 is removed" ctl 1 branch remove 10.1.15.2
require "it loses access" netlab_wait 150 site_3_is_out

require "the WAN is captured" watch_wan
for n in 1 2; do require "host $n is captured" netlab_capture "from3to$n" h$n eth0 src host "$(host 3)"; done
netlab_start original h1 ping -n -i 0.2 "$(host 2)"
netlab_start added h2 ping -n -i 0.2 -I "$(added 2)" "$(added 1)"
for n in 1 2; do netlab_start "removed$n" h3 ping -q -i 0.5 "$(host $n)"; done
hold_requests add 1 2 3
old_key=$(sends_on 1)
require "all key servers are lost, and the backup is restored on one" restore
require "the other two join it" join_others
for n in 1 2 3; do check "ks$n reports restore-unconfirmed before any agent has registered" netlab_wait 10 is_unconfirmed $n; done

# The worst order: the removed router, whose key the backup still has, is the first to register.
hold_requests del 3
netlab_stop gm3
start_gm 3
elapse 20000
hold_requests del 1 2
check "the removal returns without a command" netlab_wait 180 prints 10.1.15.2 ctl 1 branch list --removed
start_gm 4
check "the offline site returns" netlab_wait 120 pings 4 1
check "with the ACL entry that it missed" netlab_wait 30 pings_added 4 2
for n in 1 2; do check "site $n sends with a key of the restored cluster" netlab_wait 60 has_switched $n; done
for n in 1 2 3; do check "ks$n reports healthy" netlab_wait 180 is_healthy $n; done
check "the group is in encrypt mode" prints '"mode": "encrypt"' gm-agent -c "$PWD/gm4.conf" status --json
elapse 30000 # Any key that a site kept for the handover expires under the pings.
check "the removed router stays out" site_3_is_out

for name in original added; do check "sites 1 and 2 lost no ping between the $name networks" lost_none $name; done
for n in 1 2; do check "nothing from the removed router reached host $n" is_empty "from3to$n"; done
check "no cleartext crossed the WAN" is_empty clear
[ "$failed" = 0 ] || finish
suite_end
