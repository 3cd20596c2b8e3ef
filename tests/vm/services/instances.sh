# shellcheck shell=bash
# Part of suite.sh: besides its default agent, router 1 runs instances in two VRFs. All three have the same LAN
# addresses and ACL. VRF red is in group G3 with site 3, and VRF blue in group G4 with site 4.

add_vrf() { # NAME SITE
    netlab_namespace "h$1"
    netlab_link wan "$1" "10.2.$2.1/24" gm1 "wan$2" "10.2.$2.2/24"
    netlab_link gm1 "lan$2" 192.168.13.1/24 "h$1" eth0 192.168.13.10/24
    ip -n "q-h$1" route add default via 192.168.13.1
    ip -n q-gm1 link add "$1" up type vrf table "1$2"
    ip -n q-gm1 link set "wan$2" master "$1"
    ip -n q-gm1 link set "lan$2" master "$1"
    ip -n q-gm1 route add default via "10.2.$2.1" vrf "$1"
    ip -n q-wan rule add iif "gm$2" table "$2"
    ip -n q-wan route add 192.168.13.0/24 via "10.2.$2.2" table "$2"
    netlab_gm_conf "$2" 10.1.11.2
    sed -i "s/G1/G$2/; s/3333/$2/" "$NETLAB_DIR/gm$2.conf"
    use_backend user "$2"
    start_gm "$2"
}
enrol() { # NAME SITE BACKEND
    netlab_ksctl 1 enrol token "G$2" "10.2.$2.2" | gm1 gm-agent -i "$1" enrol --vrf "$1" --backend "$3" --server 10.1.11.2 --token -
}
all_talk() { pings red 3 && pings blue 4 && pings 1 2; }
restarted() { [ "$(systemctl show -p NRestarts --value "$1")" = 1 ] && systemctl is-active "$1"; }

add_vrf red 3
add_vrf blue 4
netlab_capture vrfs wan any
check "red enrols in its VRF" enrol red 3 xfrm
check "blue enrols in its VRF" enrol blue 4 user
check "the boot units start" systemctl start gm-agent-closed@red gm-agent-closed@blue
check "red is closed" not pings red 3 1
check "the default VRF is not" pings 1 2
check "red starts" systemctl enable --now gm-agent@red
check "and carries traffic" netlab_wait 60 pings red 3
check "while blue is still closed" not pings blue 4 1
check "blue starts" systemctl enable --now gm-agent@blue
check "all three groups carry traffic" netlab_wait 60 all_talk
check "red does not reach the site of blue" not pings red 4 1
check "-i selects an instance" sh -c 'gm-agent -i blue show crypto gdoi | grep "Group Name.*G4"'
check "each agent has a state file" ls /var/lib/quorate-gm/gm-agent{,-red,-blue}.conf.state
check "the package is upgraded" sh /postinst configure 1
for name in red blue; do check "which restarts $name" netlab_wait 30 restarted gm-agent@$name; done
check "all three groups carry traffic again" netlab_wait 60 all_talk
netlab_stop vrfs INT
check "no VRF sent cleartext" not grep -aq 'SECRET!!' "$NETLAB_DIR/vrfs.pcap"
