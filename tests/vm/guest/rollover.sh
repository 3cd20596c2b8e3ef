# rollover.sh - twenty rollovers with a packet about every 2 ms each way, with the clock set forward and back by an hour between, the
# agent of site 1 killed and that of site 2 replaced in order, all without a lost packet. Sites 1 and 2 use the kernel's
# IPsec, site 3 the user data path. What is on the WAN is kept, with the kernel's keys, for check_wire.sh.
. /suite/sites.sh
rollovers=20
[ "$QUORATE_LONG" != 1 ] || rollovers=100
pings=$((225 * rollovers + 750)) # A rollover takes 4 s, and the pings must outlast all of them.

netlab_up 3 1
netlab_psk > /dev/null
ksd_conf "${TRANSFORM:-aes256-sha256}" 8 60
delays 1 2
for i in 1 2 3; do netlab_gm_conf $i 10.1.11.2; done
use_backend user 3
start_all 1 2 3
check "every site reaches every other" bash -c '. /suite/sites.sh; for p in "1 2" "2 1" "1 3" "3 1" "2 3" "3 2"; do pings $p || exit 1; done'

wire_start
netlab_start stream wan chrt 1 stream 2 1to2v4 2to1v4 # One process, because context switches are expensive to emulate.
check "the stream starts" netlab_wait 5 grep started "$NETLAB_DIR/stream.log"
for n in 1 2; do ping_start "from3to1-$n" 3 1 $pings 0.02; done
check "five rollovers" rolls 5
date -s "@$(($(date +%s) + 3600))" > /dev/null
check "two more, the clock an hour later" rolls 2
netlab_stop gm1 KILL
check "site 1's agent is killed, and registers again" new_agent_registers 1
check "it took over what was there" log_at_least gm1 'taken over' 1
check "five more rollovers" rolls 5
date -s "@$(($(date +%s) - 7200))" > /dev/null
check "two more, the clock two hours earlier" rolls 2
netlab_stop gm2 USR2
check "an agent that hands over leaves what is in force" bash -c "[ \$(ip netns exec q-gm2 ip xfrm policy | grep -c spi) -gt 0 ]"
check "site 2's agent is replaced, and registers again" new_agent_registers 2
check "it took over what was there as well" log_at_least gm2 'taken over' 1
check "$rollovers rollovers in all" rolls $((rollovers - 14))
echo "rolled at $(cut -d' ' -f1 /proc/uptime) s; pings sent till then are those that count"
check "pings went on all the while" not ping_ended from3to1-1
echo "$(log_count gm1 SA_TEK_UPDATED) rollovers at site 1"
for name in from3to1-{1,2}; do
    check "$name ends" netlab_wait $((pings / 50)) ping_ended "$name"
    check "$name loses no packet" ping_lost_none "$name"
done
netlab_stop stream
cat "$NETLAB_DIR/stream.log"
check "the stream loses and duplicates no packet" log_at_least stream ' lost 0 duplicated 0 ' 2
check "nobody took its own changes for somebody else's" not grep -q 'changed externally' "$NETLAB_DIR/gm1.log" "$NETLAB_DIR/gm2.log"
wire_stop $((pings * 20)) $rollovers 0 4
check "nothing protected was seen in clear on the WAN" [ "$(clear_packets wire)" = 0 ]
suite_end
