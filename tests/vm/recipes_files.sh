#!/usr/bin/env bash
# Prints a cpio archive for guest/recipes.sh: iptables, and each firewall's ruleset before and after the commands of
# docs/network/firewall.md. The firewall programs are too slow under emulation, so they run here, in private namespaces.
# Each router starts with masqueraded Internet access through wan0, and blocks UDP port 445 and site 3.
# Run as root from the top of the source tree.
set -euo pipefail
. deploy/netlab.sh

recipe() { awk -v head="## $1" '/^##/ { on = $0 == head } on && /^```/ { fence++; next } on && fence == 1' docs/network/firewall.md; }

iptables_internet() {
    iptables -A FORWARD -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT
    iptables -A FORWARD -p udp --dport 445 -j DROP
    iptables -A FORWARD -s 192.168.15.0/24 -j DROP
    iptables -A FORWARD -i lan0 -o wan0 -j ACCEPT
    iptables -t nat -A POSTROUTING -o wan0 -j MASQUERADE
}

start_nftables() {
    cat > /etc/nftables.conf << 'NFT'
table inet filter {
    chain input { type filter hook input priority 0; policy drop; ct state established,related accept; iif lo accept; }
    chain output { type filter hook output priority 0; policy drop; ct state established,related accept; oif lo accept; }
    chain forward { type filter hook forward priority 0; policy drop; ct state established,related accept
        udp dport 445 drop; ip saddr 192.168.15.0/24 drop; iifname lan0 oifname wan0 accept; }
}
table ip nat {
    chain postrouting { type nat hook postrouting priority 100; oifname wan0 masquerade; }
}
NFT
}
save_nftables() { cat /etc/nftables.conf; }

start_iptables() {
    for chain in INPUT FORWARD OUTPUT; do iptables -P $chain DROP; done
    iptables -A INPUT -i lo -j ACCEPT
    iptables -A OUTPUT -o lo -j ACCEPT
    for chain in INPUT OUTPUT; do iptables -A $chain -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT; done
    iptables_internet
    mkdir -p /etc/iptables
    iptables-save > /etc/iptables/rules.v4
}
save_iptables() { cat /etc/iptables/rules.v4; }

start_firewalld() {
    mount -t tmpfs tmpfs /etc/firewalld
    mkdir /etc/firewalld/{zones,policies}
    echo IPv6_rpfilter=no > /etc/firewalld/firewalld.conf
    sed 's|</zone>|<interface name="wan0"/>&|' /usr/lib/firewalld/zones/external.xml > /etc/firewalld/zones/external.xml
    echo '<zone><interface name="lan0"/></zone>' > /etc/firewalld/zones/internal.xml
    echo '<policy target="CONTINUE" priority="100"><ingress-zone name="ANY"/><egress-zone name="ANY"/>
        <rule><port port="445" protocol="udp"/><drop/></rule>
        <rule family="ipv4"><source address="192.168.15.0/24"/><drop/></rule></policy>' > /etc/firewalld/policies/blocks.xml
    echo '<policy target="ACCEPT" priority="200"><ingress-zone name="internal"/><egress-zone name="external"/></policy>' > /etc/firewalld/policies/internet.xml
    export DBUS_SYSTEM_BUS_ADDRESS=unix:path=/run/bus
    dbus-daemon --session --fork --address=$DBUS_SYSTEM_BUS_ADDRESS
    firewalld --nofork --nopid &
    netlab_wait 120 firewall-cmd --state
}
save_firewalld() { nft -p list table inet firewalld | grep -v 'flags owner'; }

start_ufw() {
    sed -i 's/^IPV6=.*/IPV6=no/' /etc/default/ufw
    printf '%s\n' '*nat' '-A POSTROUTING -o wan0 -j MASQUERADE' COMMIT >> /etc/ufw/before.rules
    ufw route deny to any port 445 proto udp
    ufw route deny from 192.168.15.0/24
    ufw route allow in on lan0 out on wan0
    ufw --force enable
}
save_ufw() { iptables-save; }

start_Docker() {
    sysctl -qw net.ipv4.ip_forward=0
    iptables_internet
    dockerd --data-root /run/docker-data --storage-driver vfs -H unix:///run/test.sock &
    netlab_wait 120 docker -H unix:///run/test.sock info
}
save_Docker() { iptables-save; }
# There is no systemd in the namespace, so this runs the drop-in's commands.
systemctl() { [ "$1" != restart ] || sed -n 's/^ExecStartPost=//p' "/etc/systemd/system/$2.service.d/quorate.conf" | bash -e; }

if [ "${1:-}" = --inside ] && [ $$ = 1 ]; then # FIREWALL DIRECTORY
    for path in /run /var/log; do mount -t tmpfs tmpfs $path; done
    mkdir -m 755 /run/{upper,work}
    mount -t overlay overlay -o lowerdir=/etc,upperdir=/run/upper,workdir=/run/work /etc
    ip link set lo up
    "start_$2"
    "save_$2" > "$3/$2.before"
    eval "$(recipe "$2")"
    "save_$2" > "$3/$2.after"
    exit
fi

root=$(mktemp -d)
trap 'rm -rf "$root"' EXIT
chmod 755 "$root"
mkdir -p "$root"/{suite,usr/bin}
for firewall in nftables iptables firewalld ufw Docker; do
    log=$(unshare --mount-proc -npf "$0" --inside $firewall "$root/suite" 2>&1) || { echo "$firewall: $log" >&2; exit 1; }
done
cp "$(command -v iptables-nft-restore)" "$root/usr/bin"
ln -s iptables-nft-restore "$root/usr/bin/iptables"
ldd "$root"/usr/bin/* /usr/lib/*/xtables/*.so | awk '$2 == "=>" { print $3 }' | sort -u |
    xargs cp -rL --parents -t "$root" /usr/lib/*/xtables /etc/protocols
cd "$root"
find . | cpio -o -H newc --quiet
