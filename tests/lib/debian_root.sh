# shellcheck shell=bash disable=SC2154
# debian_root.sh - a Debian root with a clone of this repository's HEAD in /src, for the platform tests.
# Sourced; needs root, debootstrap and $root.
#
# Roots are kept in $QUORATE_ROOTS (default build/roots), so that a second run installs and compiles only what
# has changed. Delete that directory to start from a fresh system.
. "$root/tests/lib/debian_base.sh"

debian_root() { # SUITE TREE [ARCH...]: creates TREE unless it exists, and updates its clone and its toolchain
    local tree=$2
    if [ ! -d "$tree/src" ]; then
        debian_tar "$1" "$roots/$1.tar" && mkdir -p "$tree" && tar -C "$tree" -xf "$roots/$1.tar" || return
        echo force-unsafe-io > "$tree/etc/dpkg/dpkg.cfg.d/disposable"
        git clone -q "$root" "$tree/src" || return
    fi
    cp /etc/resolv.conf /etc/hosts "$tree/etc/"
    git -C "$tree/src" fetch -q "$root" HEAD && git -C "$tree/src" checkout -q -f FETCH_HEAD && debian_toolchain "$tree/src" "${@:3}"
}

# in_root TREE COMMAND...: runs COMMAND in the clone. Its mounts and processes end with it.
# pivot_root, unlike chroot, leaves the tests able to create user namespaces.
in_root() {
    # shellcheck disable=SC2016
    unshare --mount --pid --fork --kill-child bash -ec '
        mount --bind "$1" "$1" && cd "$1" && shift
        mount -t proc proc proc
        mount --rbind /sys sys
        mount --rbind /dev dev
        mount -t tmpfs tmpfs dev/shm
        mount -t tmpfs -o mode=755 tmpfs run
        pivot_root . mnt
        umount -l /mnt
        cd /src
        env -i PATH=/usr/sbin:/usr/bin HOME=/root LC_ALL=C.UTF-8 DEB_BUILD_OPTIONS="${DEB_BUILD_OPTIONS:-}" "$@"
        exit' in_root "$@"
}

logged() { # LOG COMMAND...: shows the end of the output only if the command fails
    mkdir -p "$(dirname "$1")"
    "${@:2}" > "$1" 2>&1 || { tail -n 40 "$1" | sed 's/^/# /'; echo "# full log: $1"; return 1; }
}
