# debian_base.sh - a minimal Debian system for tests that install something, created once per checkout from
# this machine's mirror. Sourced; needs root, debootstrap and $root.
debian_mirror() {
    local url
    url=$(grep -rhoE 'https?://[^ ]+/debian/?( |$)' /etc/apt/sources.list /etc/apt/sources.list.d 2> /dev/null | head -n 1 | tr -d ' ')
    echo "${url:-http://deb.debian.org/debian}"
}
debian_suite() { sed -n 's/^VERSION_CODENAME=//p' /etc/os-release; }
debian_tar() { # SUITE TAR: creates TAR unless it exists
    local tree=$2.tree.$$
    [ -s "$2" ] && return
    mkdir -p "$tree"
    debootstrap --variant=minbase "$1" "$tree" "$(debian_mirror)" || { rm -rf --one-file-system "$tree"; return 1; }
    rm -rf "$tree"/var/cache/apt/archives/*.deb "$tree"/usr/share/{doc,man,locale}/*
    tar -C "$tree" --numeric-owner -cf "$2.$$" . && mv "$2.$$" "$2"
    rm -rf --one-file-system "$tree"
}
debian_base() { # LOG: this machine's release, as $root/build/test-base.tar
    debian_tar "$(debian_suite)" "$root/build/test-base.tar" > "$1" 2>&1
}
