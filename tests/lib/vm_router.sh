# shellcheck shell=bash disable=SC2154
# Moves a router of machines.sh into a virtual machine with its Debian release's own kernel, where the agent selects the xfrm backend.
# The machine has the router's addresses on eth0 (WAN) and eth1 (LAN), forwards IPv4 and has no routes. Commands reach it by SSH from its
# LAN host, with the client and key of ks1, so the router must accept that key. Source this file after machines.sh.
readonly VM_ROUTER_CPU_LIMIT_S=3600

address_of() { netlab_in "$1" ip -4 -brief address show "$2" | awk '{ print $3 }'; } # NAME INTERFACE

attach_tap() { # NAME INTERFACE
    netlab_in "$1" ip -batch - <<< "address flush $2
        tuntap add tap-$2 mode tap
        link add br-$2 up type bridge
        link set $2 master br-$2
        link set tap-$2 master br-$2 up"
}

run_over_ssh() { # N ADDRESS SCRIPT
    netlab_in "h$1" chroot "$dir/ks1" ssh -o BatchMode=yes -o ConnectTimeout=20 -o "HostKeyAlias=10.1.$((12 + $1)).2" \
        -R 3128:127.0.0.1:3128 "$2" "DEBIAN_FRONTEND=noninteractive SYSTEMD_PAGER= bash -e -o pipefail -c $(printf %q "$3")" < /dev/null
}

move_to_vm() { # N
    local name=gm$1 tree=$dir/gm$1 wan lan
    wan=$(address_of "$name" wan0) lan=$(address_of "$name" lan0)
    run "$name" "apt-get install --no-install-recommends linux-image-cloud-amd64 systemd-sysv ifupdown procps; apt-get clean" || return
    machine_halt "$name"
    printf 'auto %s\niface %s inet static\n    address %s\n' eth0 eth0 "$wan" eth1 eth1 "$lan" >> "$tree/etc/network/interfaces"
    echo 'net.ipv4.ip_forward = 1' > "$tree/etc/sysctl.d/router.conf"
    truncate -s 2G "$tree.disk" && mkfs.ext4 -q -d "$tree" "$tree.disk" && attach_tap "$name" wan0 && attach_tap "$name" lan0 || return
    # The machine's clock must keep pace with the other parties', so it does not count instructions.
    # shellcheck disable=SC2016
    QUORATE_VM_ICOUNT='' netlab_start "console$1" "$name" bash -c '. "$0"; vm_boot "$@"' "$root/tests/vm/qemu.sh" "$VM_ROUTER_CPU_LIMIT_S" \
        "$tree" "$tree"/boot/initrd.img-* 'root=/dev/vda rw net.ifnames=0' -m 1024 -pidfile "$dir/vm$1.pid" \
        -drive "file=$tree.disk,format=raw,if=virtio,cache=unsafe" \
        -nic "tap,ifname=tap-wan0,script=no,downscript=no,model=virtio,mac=02:00:00:00:0$1:01" \
        -nic "tap,ifname=tap-lan0,script=no,downscript=no,model=virtio,mac=02:00:00:00:0$1:02"
    machine_proxy "h$1"
    # shellcheck disable=SC2034,SC2004 # machines.sh declares and reads this associative array.
    machine_shell[$name]="run_over_ssh $1 ${lan%/*}"
}
