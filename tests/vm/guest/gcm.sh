# gcm.sh - AES-GCM with sender ids of 8 bits, in the long form also of 12, that the kernel's own counters are led to. Sites 1 and 2 use
# the kernel's IPsec, site 3 the user data path. What is on the WAN is kept, with the keys, for check_wire.sh.
# Checks "One cluster" (docs/security/model.md): no nonce repeats under one key.
. /suite/sites.sh

netlab_up 3 1
netlab_psk > /dev/null
gcm_conf() { # SID_BITS ACTIVATION DEACTIVATION
    ksd_conf aes256-gcm16 250 290 # longer than the suite: keys come when they are asked for
    delays "$2" "$3"
    sed -i "s/sid_bits = 16;/sid_bits = $1;/" "$NETLAB_DIR/ksd1.conf"
}
gcm_conf 8 1 2
for i in 1 2 3; do netlab_gm_conf $i 10.1.11.2; done
use_backend xfrm 1 2 # With ESP offload, "auto" would change to the user backend.
use_backend user 3
sed -i 's/address = "10.1.13.2"; //' "$NETLAB_DIR/gm1.conf"
ip -n q-gm1 route | sort > /tmp/routes.before
netlab_start ksd1 ks1 ksd -c "$NETLAB_DIR/ksd1.conf"
wire_start
for i in 1 2 3; do start_gm $i; done
for i in 1 2 3; do check "site $i is registered" netlab_wait 40 netlab_registered $i; done
[ "$failed" = 0 ] || { suite_end; exit; }
check "every site reaches every other" bash -c '. /suite/sites.sh; for p in "1 2" "2 1" "1 3" "3 1" "2 3" "3 2"; do pings $p || exit 1; done'

ping_start roll12 1 2 250 0.04
ping_start roll31 3 1 250 0.04
check "three rollovers" rolls 3
[ "$failed" = 0 ] || { suite_end; exit; }
netlab_stop gm1 USR2
start_gm 1
check "site 1's agent is replaced and registers again" netlab_wait 20 log_at_least gm1 GM_REGS_COMPL 2
for name in roll12 roll31; do check "$name ends" netlab_wait 30 ping_ended $name; done
check "no packet lost from 1 to 2" ping_lost_none roll12
check "no packet lost from 3 to 1" ping_lost_none roll31
check "what it took over was kept: one SA that sends" [ "$(netlab_in gm1 ip xfrm state | grep -c 'dst 100.127.0.[13]')" -le 1 ]
check "the probe left no policy" bash -c "! ip netns exec q-gm1 ip xfrm policy | grep -q 'dst 100.127.0.2'"

# Each SA that is made anew takes another sender id, and there are few: the agent gets more.
netlab_in gm1 ip xfrm state flush
check "flushed SAs: packets flow again before the next key" netlab_wait 20 pings 1 2

# An agent that was killed while it drew: its SA has anybody's sender id, and nobody sends on it.
netlab_stop gm2 KILL
netlab_in gm2 ip xfrm policy flush
start_gm 2
check "an SA that nobody sends on is not taken over" netlab_wait 20 pings 2 1

# Without a key server, a restarted agent can send only with an SA that the kernel still has.
lost_counter() { netlab_in "gm$1" gm-agent -c "$NETLAB_DIR/gm$1.conf" status | grep gcm-counter-lost; }
at wan 'route add blackhole 10.1.11.2'
for i in 1 2 3; do netlab_stop gm$i KILL; done
netlab_in gm2 ip xfrm state flush
for i in 1 2 3; do start_gm $i; done
for i in 2 3; do
    check "site $i reports that its counter is lost" netlab_wait 10 lost_counter $i
    check "and sends nothing" [ "$(seen wan gm$i "src $(host $i)" pings $i 1 1)" = 0 ]
done
check "site 1 continues its counter" [ "$(seen wan gm1 "esp and src $(host 1)" pings 1 2 1)" -gt 0 ]
at wan 'route del blackhole 10.1.11.2'
for i in 2 3; do check "site $i sends again once it has registered" netlab_wait 60 pings $i 1; done
wire_stop 1000 4 8

# Each SA that begins at another address of the uplink takes another sender id, too.
lease() { # OLD NEW
    ip -n q-gm1 addr del "$1/24" dev wan0
    ip -n q-gm1 addr add "$2/24" dev wan0
    ip -n q-gm1 route replace default via 10.1.13.1
    ip -n q-wan route replace 192.168.13.0/24 via "$2"
}
lease 10.1.13.2 10.1.13.77
check "another address: packets flow again before the next key" netlab_wait 20 pings 1 2
lease 10.1.13.77 10.1.13.2
check "and back at the first one" netlab_wait 20 pings 2 1

if [ "$QUORATE_LONG" = 1 ]; then
    for i in 1 2 3; do netlab_stop gm$i OPEN; done
    netlab_stop ksd1
    rm -r "$NETLAB_DIR/ks1.data"
    # A draw of 12 bits takes 4,096 tries in the mean, but anything in a single case: 6 s were seen here, behind the end of the old key.
    gcm_conf 12 12 15
    for i in 1 2 3; do rm -f "$NETLAB_DIR/gm$i.log"; done
    netlab_start ksd1 ks1 ksd -c "$NETLAB_DIR/ksd1.conf"
    for i in 1 2 3; do start_gm $i; done
    for i in 1 2 3; do check "12 bits: site $i is registered" netlab_wait 60 netlab_registered $i; done
    check "12 bits: sites reach each other" netlab_wait 20 bash -c '. /suite/sites.sh; pings 1 2 && pings 2 3 && pings 3 1'
    ping_start roll12b 1 2 600 0.05
    check "12 bits: two rollovers" rolls 2
    check "12 bits: pings end" netlab_wait 60 ping_ended roll12b
    check "12 bits: no packet lost" ping_lost_none roll12b
fi
netlab_stop gm1 OPEN
check "an end in order leaves nothing" bash -c "[ -z \"\$(ip netns exec q-gm1 bash -c 'ip xfrm state; ip xfrm policy; nft list ruleset; ip route show 100.127.0.0/16; ip -o link show gdoi0p 2>/dev/null')\" ]"

# With that module loaded, an SA gives the parts of a long packet from a virtual network card numbers that come again, and nonces with them.
modprobe esp4_offload
start_gm 1
check "with ESP offload nothing is sent, and why is said" netlab_wait 60 log_at_least gm1 'esp4_offload is loaded' 1
check "no SA sends" [ "$(netlab_in gm1 ip xfrm state | grep -c 'dst 100.127.0.[13]')" = 0 ]
netlab_stop gm1 OPEN
modprobe -r esp4_offload
start_gm 1
check "without the module they talk again" netlab_wait 60 pings 1 2
suite_end
