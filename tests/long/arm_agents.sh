#!/usr/bin/env bash
# tests/long/arm_agents.sh [SUITE/ARCH...] - the ARM agent packages of HEAD; default: Debian 12 and 13, arm64 and armhf.
#
# Each package is cross-built in a root without the key server's libraries, unpacked with its declared
# dependencies, and booted on that release's kernel as the router of site 1. The key server and site 2 are
# native. This needs full-system emulation, because qemu-user does not implement seccomp.
set -u
E2E=qarm
. "$(dirname "${BASH_SOURCE[0]}")/../lib/e2e.sh"
. "$root/tests/lib/debian_root.sh"
dir=$NETLAB_DIR

build_package() {
    local built=$cross/built-$arch commit
    commit=$(git -C "$root" rev-parse HEAD)
    grep -qsx "$commit" "$built" && return
    debian_root "$suite" "$cross" arm64 armhf && in_root "$cross" deploy/install-deps --agent-package "$arch" &&
        in_root "$cross" deploy/debian/build --arch "$arch" && echo "$commit" > "$built"
}

fetch_kernel() { # METAPACKAGE: unpacks the image and the modules for networking and cryptography into $cache/kernel
    local apt=(debian_apt "$cache/apt" "$suite" "$arch") package
    [ -d "$cache/kernel" ] && return
    package=$("${apt[@]}" apt-cache depends "$1" | grep -m 1 -oP 'Depends: \Klinux-image-.*') || return
    mkdir -p "$dir/kernel/usr/lib" && ln -s usr/lib "$dir/kernel/lib"
    (
        cd "$dir/kernel" && "${apt[@]}" apt-get download "$package" &&
            dpkg-deb --fsys-tarfile ./*.deb | tar -x --keep-directory-symlink --wildcards './boot/vmlinuz-*' '*/modules.*' \
                '*/kernel/'{arch,crypto,lib,net,drivers/virtio}'/*' '*/drivers/net/'{tun,dummy,virtio_net,net_failover}'.ko*' &&
            rm ./*.deb && depmod -b . "$(ls lib/modules)"
    ) && mv "$dir/kernel" "$cache/kernel"
}

build_image() { # KERNEL_METAPACKAGE
    local tree=$dir/guest backend
    rm -rf "$tree" "$cache/apt/archives"
    debian_unpack "$cache/apt" "$suite" "$arch" "$tree" "$cross"/src/build/deb/quorate-gm-agent_*_"$arch".deb \
        busybox-static kmod && fetch_kernel "$1" || return
    cp -r "$cache/kernel/lib/modules" "$tree/lib/"
    mkdir -p "$tree"/{proc,sys,dev,run}
    cp -p "$dir/psk" "$tree/run/"
    echo '10.1.11.2 ks1.example.net' > "$tree/etc/hosts"
    for backend in user xfrm; do
        sed "s|$dir|/run|; s|\"user\"|\"$backend\"|" "$dir/gm1.conf" > "$tree/etc/$backend.conf"
    done
    cat > "$tree/init" <<'INIT'
#!/bin/busybox sh
/bin/busybox mount -t proc proc /proc
/bin/busybox --install -s /bin
mount -t sysfs sys /sys
mount -t devtmpfs dev /dev
/sbin/modprobe -a virtio_pci virtio_net tun
ip link set lo up
ip link set eth0 name wan0 && ip link set wan0 up && ip address add 10.1.13.2/24 dev wan0
ip link set eth1 name lan0 && ip link set lan0 up && ip address add 192.168.13.1/24 dev lan0
ip route add default via 10.1.13.1
echo 1 > /proc/sys/net/ipv4/ip_forward
stty -echo -onlcr
echo "guest ready"
while read -r number command; do
    eval "$command"
    echo "command $number: status $?."
done
INIT
    chmod 600 "$tree"/etc/{user,xfrm}.conf
    chmod +x "$tree/init"
    (cd "$tree" && find . | cpio -o -H newc --quiet) > "$dir/initramfs"
}

boot() { # QEMU ARGUMENT...
    ip netns exec "$(netlab_ns gm1)" "$@" -machine virt,highmem=off -accel tcg -smp 2 -m 768 \
        -nodefaults -no-user-config -display none -serial stdio -no-reboot \
        -kernel "$cache"/kernel/boot/vmlinuz-* -initrd "$dir/initramfs" \
        -append 'console=ttyAMA0 quiet panic=-1 cryptomgr.notests=1' \
        -netdev tap,id=wan,ifname=tap-wan0,script=no,downscript=no -device virtio-net-pci,netdev=wan,romfile= \
        -netdev tap,id=lan,ifname=tap-lan0,script=no,downscript=no -device virtio-net-pci,netdev=lan,romfile= \
        <&3 > "$console" 2>&1 &
    echo $! > "$dir/qemu.pid"
    netlab_wait 60 grep -q 'guest ready' "$console"
}

commands=0
guest() { # COMMAND: runs it in the guest's shell and returns whether it succeeded
    commands=$((commands + 1))
    echo "$commands $1" >&3
    netlab_wait 30 grep -q "command $commands: status .*\." "$console" && grep -q "command $commands: status 0" "$console"
}

passes_traffic() {
    netlab_capture wire wan gm1
    netlab_wait 20 netlab_in h1 ping -c 1 -W 2 192.168.14.10 &&
        netlab_in h2 ping -q -c 20 -i 0.05 -s 1301 -w 60 192.168.13.10 > /dev/null
    local status=$?
    netlab_stop wire INT
    [ $status = 0 ] && [ "$(netlab_count "$dir/wire.pcap" 'ip proto 50')" -ge 40 ] &&
        [ "$(netlab_count "$dir/wire.pcap" 'net 192.168.0.0/16 and not ip proto 50')" = 0 ]
}

exercise() { # BACKEND
    local name="$suite/$arch, $1" agent="gm-agent -c /etc/$1.conf" registrations rekeys
    registrations=$(grep -c GM_REGS_COMPL "$console")
    guest "$agent & pid=\$!"
    require "$name: registers" netlab_wait 30 e2e_log_at_least "$suite-$arch" GM_REGS_COMPL $((registrations + 1))
    check "$name: traffic passes, only as ESP" passes_traffic
    rekeys=$(grep -c GM_RECV_REKEY "$console")
    netlab_ksctl 1 rekey G1 > /dev/null 2>&1
    check "$name: accepts a rekey" netlab_wait 30 e2e_log_at_least "$suite-$arch" GM_RECV_REKEY $((rekeys + 1))
    check "$name: traffic still passes" passes_traffic
    # The first attempt makes the kernel load every cipher module, which under emulation outlasts the command's timeout.
    check "$name: the show commands work" netlab_wait 30 guest "$agent show tech > /run/shown && grep -q Registered /run/shown"
    check "$name: every thread has both seccomp filters" \
        guest '[ "$(grep -h Seccomp_filters /proc/$pid/task/*/status | cut -f 2 | sort -u)" = 2 ]'
    guest 'echo "footprint: $(uname -mr), $(stat -c %s /usr/sbin/gm-agent) bytes," $(grep VmRSS /proc/$pid/status)'
    grep footprint: "$console" | tail -n 1 | sed 's/^/# /'
    check "$name: stops cleanly" guest 'kill $pid && wait $pid'
}

netlab_up 2 1
netlab_in gm1 sysctl -qw net.ipv4.ip_forward=0
for device in wan0 lan0; do # the namespace of router 1 only bridges its links to the guest
    netlab_in gm1 ip -batch - <<BRIDGE
address flush dev $device
link add br-$device up type bridge
tuntap add tap-$device mode tap
link set tap-$device up master br-$device
link set $device master br-$device
BRIDGE
done
mkfifo "$dir/input" && exec 3<> "$dir/input"
netlab_psk > /dev/null
NETLAB_QUICK=1 netlab_ksd_conf 1
netlab_gm_conf 1 ks1.example.net # a name, so that the resolver runs inside the sandbox too
netlab_gm_conf 2 10.1.11.2
e2e_start_ksd
require "the key server is ready" e2e_ready
netlab_start_gm 2
require "the native member registers" netlab_wait 30 netlab_registered 2

[ $# -gt 0 ] || set -- {bookworm,trixie}/{armhf,arm64}
for target; do
    suite=${target%/*} arch=${target#*/}
    cross=$roots/cross-$suite cache=$roots/guest-$suite-$arch console=$dir/$suite-$arch.log
    case $arch in
    armhf) kernel=linux-image-armmp qemu=(qemu-system-arm -cpu cortex-a15) ;;
    arm64) kernel=linux-image-cloud-arm64 qemu=(qemu-system-aarch64 -cpu cortex-a53) ;;
    *) require "$target names arm64 or armhf" false ;;
    esac
    require "$target: the package cross-builds" logged "$cache/build.log" build_package
    require "$target: its dependencies resolve" logged "$cache/image.log" build_image "$kernel"
    require "$target: the guest boots" boot "${qemu[@]}"
    exercise user
    exercise xfrm
    netlab_stop qemu
done
e2e_end
