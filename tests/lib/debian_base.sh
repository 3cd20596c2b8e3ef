# debian_base.sh - a minimal Debian system for tests that install something, created once per checkout from
# this machine's mirror. Sourced; needs root, debootstrap and $root.
roots=${QUORATE_ROOTS:-$root/build/roots} # SUITE.tar is the minimal system of another release.

debian_mirror() {
    local url
    url=$(grep -rhoE 'https?://[^ ]+/debian/?( |$)' /etc/apt/sources.list /etc/apt/sources.list.d 2> /dev/null | head -n 1 | tr -d ' ')
    echo "${url:-http://deb.debian.org/debian}"
}
debian_suite() { sed -n 's/^VERSION_CODENAME=//p' /etc/os-release; }
debian_tar() { # SUITE TAR: creates TAR unless it exists
    mkdir -p "$(dirname "$2")"
    { flock 9 && { [ -s "$2" ] || debian_bootstrap "$@" 9>&-; }; } 9> "$2.lock" # Several scripts ask at the same time.
}
debian_bootstrap() { # SUITE TAR
    local tree=$2.tree.$$
    mkdir -p "$tree"
    debootstrap --variant=minbase "$1" "$tree" "$(debian_mirror)" || { rm -rf --one-file-system "$tree"; return 1; }
    rm -rf "$tree"/var/cache/apt/archives/*.deb "$tree"/usr/share/{doc,man,locale}/*
    # As in Debian's container images, which makes every installation in a copy cheaper.
    echo 'Acquire::Languages "none";' > "$tree/etc/apt/apt.conf.d/no-languages"
    echo force-unsafe-io > "$tree/etc/dpkg/dpkg.cfg.d/no-fsync"
    tar -C "$tree" --numeric-owner -cf "$2.$$" . && mv "$2.$$" "$2"
    rm -rf --one-file-system "$tree"
}
debian_base() { # LOG: this machine's release, as $root/build/test-base.tar
    debian_tar "$(debian_suite)" "$root/build/test-base.tar" > "$1" 2>&1
}

# debian_toolchain SOURCE [ARCH...]: gives a source tree in another system a copy of the toolchain, which is downloaded once, on this machine.
debian_toolchain() {
    "$root/deploy/toolchain" --force "${@:2}" > /dev/null && rm -rf "$1/build/toolchain" && mkdir -p "$1/build" &&
        flock "$root/build" cp -dR "$root/build/toolchain" "$1/build/"
}

# debian_toolchain_image SOURCE: makes the Dockerfiles of a source tree copy the toolchain from the image "test-toolchain". Only the
# build stage gets it, so the final images show that they need nothing from it.
debian_toolchain_image() {
    sed -i '\|^RUN /src/deploy/toolchain|i COPY --from=test-toolchain / /src/build/toolchain' "$1"/deploy/{container,portable}/Dockerfile
}

# debian_apt DIR SUITE ARCH TOOL ARGUMENT...: apt-get or apt-cache for another release or architecture, with
# all state in DIR. It is for downloads only and leaves this machine's packages and sources alone.
debian_apt() {
    local dir=$1 suite=$2 arch=$3 tool=$4
    shift 4
    mkdir -p "$dir"/{lists,archives}/partial "$dir/empty"
    touch "$dir/status"
    echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $(debian_mirror) $suite main" > "$dir/sources.list"
    "$tool" -o Dir::State="$dir" -o Dir::State::status="$dir/status" -o Dir::Cache="$dir" \
        -o Dir::Etc::SourceList="$dir/sources.list" -o Dir::Etc::SourceParts="$dir/empty" \
        -o APT::Architecture="$arch" -o APT::Architectures="$arch" -o Acquire::Languages=none \
        -o APT::Sandbox::User=root "$@"
}

# debian_unpack DIR SUITE ARCH TREE PACKAGE...: unpacks the packages (names or files) and their dependencies
# into TREE, without running maintainer scripts. DIR is as for debian_apt.
debian_unpack() {
    local apt=(debian_apt "$1" "$2" "$3" apt-get -qq) dir=$1 tree=$4 name deb
    shift 4
    "${apt[@]}" update && "${apt[@]}" install --download-only --no-install-recommends "$@" || return
    for name in bin sbin lib; do mkdir -p "$tree/usr/$name" && ln -sfn "usr/$name" "$tree/$name"; done
    for deb in "$dir"/archives/*.deb "$@"; do
        [[ $deb = *.deb ]] || continue
        dpkg-deb --fsys-tarfile "$deb" |
            tar -x -C "$tree" --keep-directory-symlink --exclude=./usr/share/{doc,man,locale} --exclude=gconv || return
    done
}
