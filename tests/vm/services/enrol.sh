# shellcheck shell=bash
# enrol.sh - installs and enrols the branch of branch.sh, and saves its files for reboot.sh.
. /suite/branch.sh
cable
configure_network
netlab_psk > /dev/null
ksd_conf aes256-sha256
echo 'cluster = { listen = "10.1.11.2"; };' >> "$NETLAB_DIR/ksd1.conf"
netlab_start ksd1 ks1 ksd -c "$NETLAB_DIR/ksd1.conf"
check "the cluster is formed" netlab_wait 30 netlab_founds 1
netlab_gm_conf 2 10.1.11.2
start_gm 2

cat > /etc/nftables.conf << 'NFT'
flush ruleset
table inet filter {
    chain input {
        type filter hook input priority 0; policy drop
        ct state established,related accept
        iifname "lo" accept
    }
    chain forward {
        type filter hook forward priority 0; policy drop
        ct state established,related accept
        iifname "lan0.*" oifname { "inet0", "usb0" } accept
    }
    chain output { type filter hook output priority 0; }
}
table ip nat {
    chain postrouting {
        type nat hook postrouting priority 100
        oifname { "inet0", "usb0" } masquerade
    }
}
NFT
recipe=$(awk '/^##/ { on = $0 == "## nftables" } on && /^```/ { fence++; next } on && fence == 1' /suite/firewall.md)
check "the manual's nftables recipe applies" bash -ec "${recipe//lan0/\"lan0.*\"}"
check "the package is installed" dpkg -i /suite/new.deb
check "the branch enrols" gm-agent enrol --start --server 10.1.11.2 --lan lan0.10 --lan lan0.20 --token "$(netlab_ksctl 1 enrol token G1 10.1.13.2)"
start_traffic
check "it gets xfrm" shows 'works (xfrm)'
check "both VLANs exchange traffic with site 2" netlab_wait 20 sites_talk
check "and have Internet access" has_internet
check "-t has no finding" not grep '^this router\|^backend' <(gm-agent -t)
check "the service stops" systemctl stop gm-agent gm-agent-closed
check "the hosts keep their Internet access" has_internet
await_packets 5
check_captures

# The surroundings exist before the firewall and the agent's units start. The network is ordered like ifupdown's, and the agent
# starts last, which is the worst case. Forwarding is on from early boot, as on a router that predates the agent.
lab_unit() { # NAME COMMANDS ORDERING...
    printf '%s\n' '[Unit]' DefaultDependencies=no "${@:3}" '[Service]' Type=oneshot RemainAfterExit=yes \
        "ExecStart=/bin/bash -c '. /suite/branch.sh; $2'" '[Install]' WantedBy=multi-user.target > "/etc/systemd/system/$1.service"
}
lab_unit lab-cables "date -s @$((EPOCHSECONDS + 60)); cable; start_traffic" 'Before=systemd-sysctl.service systemd-tmpfiles-setup.service nftables.service'
lab_unit lab-network configure_network 'After=network-pre.target sysinit.target' 'Before=network.target gm-agent.service'
echo net.ipv4.ip_forward=1 > /etc/sysctl.d/router.conf
systemctl --quiet --no-reload enable lab-cables lab-network nftables
netlab_stop gm2
netlab_stop ksd1
modprobe -a virtio_pci virtio_blk
check "the files are saved" tar -cSf /dev/vda -C / --exclude='*.pcap' --exclude='*.log' etc var/lib/{quorate-gm,lab}
branch_end
