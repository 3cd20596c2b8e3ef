# shellcheck shell=bash disable=SC2154
# A Debian with systemd and the programs' libraries, created once per checkout. Source it after debian_base.sh.

machine() {
    local tar
    tar=$root/build/test-systemd-$(declare -f machine | sha256sum | cut -c 1-8).tar # A new package list makes a new image.
    mkdir "$tree"
    if [ ! -s "$tar" ]; then
        debian_base "$work/base.log" && tar -C "$tree" -xf "$root/build/test-base.tar" || return 1
        cp /etc/resolv.conf "$tree/etc/resolv.conf"
        [ ! -s /etc/hosts ] || cp /etc/hosts "$tree/etc/hosts"
        mount -t proc proc "$tree/proc"
        chroot "$tree" env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin DEBIAN_FRONTEND=noninteractive LC_ALL=C sh -c \
            'apt-get update && apt-get install -y --no-install-recommends systemd systemd-sysv dbus iproute2 iputils-ping nftables tcpdump procps kmod jq curl openssl libuv1 \
                libmnl0 libnftnl11 libconfig9 libjansson4 libcap-ng0 libseccomp2 liblmdb0 libmicrohttpd12 libcsv3 libcurl4 adduser' > "$work/install.log" 2>&1 || return 1
        umount "$tree/proc"
        rm -rf "$tree"/var/cache/apt/* "$tree"/var/lib/apt/lists/* "$tree"/usr/share/{doc,man,locale,info,lintian} "$tree"/usr/lib/python*
        tar -C "$tree" --numeric-owner -cf "$tar.$$" . && mv "$tar.$$" "$tar"
    else
        tar -C "$tree" -xf "$tar"
    fi
}

# debian_machine: unpacks it into $tree, and keeps logs in $work. Several scripts call this at the same time.
debian_machine() { { flock 8 && machine 8>&-; } 8> "$root/build/test-systemd.lock"; }
