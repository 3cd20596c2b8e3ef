# rekeys.sh - rekeys by multicast over a router that routes the group, to a site with the kernel's IPsec and one without. The policy
# protects all that the key server and the sites say to groups, so that rekeys and IGMP need their exceptions.
# The kernel site then moves to G-IKEv2.
. /suite/sites.sh

netlab_up 2 1
netlab_psk > /dev/null
ksd_conf aes256-sha256
sed -i -e 's| ack = "sha256";||; s|rekey = {|& transport = "multicast"; address = "239.1.1.1";|' \
    -e 's|identity = 3333;|& protocol = "both";|' -e 's|policy = (|policy = ( { src = "10.0.0.0/8"; dst = "224.0.0.0/4"; },|' "$NETLAB_DIR/ksd1.conf"
for i in 1 2; do netlab_gm_conf $i 10.1.11.2; done
use_backend user 2
netlab_start mroute wan mroute 10.1.11.2,239.1.1.1,ks1,gm1,gm2
check "the WAN routes the group" netlab_wait 10 grep -q routes "$NETLAB_DIR/mroute.log"

netlab_capture joins wan gm1
start_all 1 2
is_asked() { [ "$(netlab_count "$NETLAB_DIR/joins.pcap" 'ip proto 2 and src host 10.1.13.2')" -ge 1 ]; }
check "site 1 joins in clear" netlab_wait 10 is_asked
netlab_stop joins
check "and not in ESP" [ "$(netlab_count "$NETLAB_DIR/joins.pcap" 'ip proto 50 and dst net 224.0.0.0/4')" = 0 ]

taken() { log_count "gm$1" 'Received Rekey for group G1 from 10.1.11.2 to 239.1.1.1'; }
takes() { [ "$(taken "$1")" -ge "$2" ]; }
check "a key is asked for, and site 1 sends on it" rolls 1 1
for i in 1 2; do check "site $i takes it" netlab_wait 20 takes $i 1; done
check "ping 1 to 2" netlab_wait 20 pings 1 2
check "ping 2 to 1" pings 2 1

for i in 1 2; do check "site $i has registered once" [ "$(log_count gm$i GM_REGS_COMPL)" = 1 ]; done

netlab_stop gm1
echo 'protocol = "gikev2";' >> "$NETLAB_DIR/gm1.conf"
rm "$NETLAB_DIR/gm1.log"
start_gm 1
check "site 1 registers with G-IKEv2" netlab_wait 60 log_at_least gm1 INSTALL_POLICIES_SUCCESS 1
check "over an IKEv2 SA" log_at_least gm1 IKEV2_SA_UP 1
check "it switches to the key of a GSA_REKEY" rolls 1 1
check "which came by multicast" takes 1 1
check "ping 1 to 2 in the mixed group" netlab_wait 20 pings 1 2
check "site 1 has not registered again" [ "$(log_count gm1 GM_REGS_COMPL)" = 1 ]
suite_end
