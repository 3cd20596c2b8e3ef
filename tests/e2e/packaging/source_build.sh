#!/usr/bin/env bash
# Building from source elsewhere: the commit in --version, the agent-only build, the version of libraft, install-deps on another distribution,
# and the checks that deploy/release makes before it compiles.
set -u
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../.." && pwd)
. "$root/tests/lib/check.sh"
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir" || exit
unset QUORATE_COMMIT

mkdir -p clone/tools/cmake archive
cp "$root/tools/cmake/version.cmake" clone/tools/cmake/
cp "$root/.gitattributes" clone/
echo '$Format:%H$' > clone/tools/cmake/commit.txt
commit() { git -C clone -c user.name=test -c user.email=test@example.net commit -q --allow-empty -m test; }
reports() { [ "$(cmake -P "$1/tools/cmake/version.cmake")" = "$2" ]; } # TREE COMMIT
generate() { cmake -D OUT="$dir/version.c" -P clone/tools/cmake/version.cmake; }

check "a plain copy has no commit" reports clone unknown
git -C clone init -q && git -C clone add . && commit
generate && touch -d @1000 version.c && generate
check "the generated file is untouched while the commit stays" [ "$(stat -c %Y version.c)" = 1000 ]
commit && generate
head=$(git -C clone rev-parse --short=12 HEAD)
check "and follows a new commit" grep -q "(commit $head)" version.c
git -C clone archive HEAD | tar -x -C archive
check "an archive knows its commit" reports archive "$head"
cp -r clone context && rm -r context/.git/objects
check "so does a container build context, which has only the references" reports context "$head"
git -C clone pack-refs --all && rm -r clone/.git/objects
check "also when they are packed" reports clone "$head"
QUORATE_COMMIT=abc123 check "QUORATE_COMMIT overrides it" reports clone abc123

agent_configures() {
    local folder
    mkdir pc
    for folder in $(pkg-config --variable pc_path pkg-config | tr : ' '); do cp "$folder"/*.pc pc 2> /dev/null; done
    rm pc/{raft,lmdb,libmicrohttpd,gnutls,libcurl,zlib,cmocka}.pc
    PKG_CONFIG_PATH='' PKG_CONFIG_LIBDIR=$dir/pc cmake -S "$root" -B agent -G Ninja -DQUORATE_AGENT_ONLY=ON > /dev/null &&
        ninja -C agent -t query gm-agent > /dev/null
}
check "the agent configures without the key server's libraries" agent_configures

# configure LIBRAFT_VERSION OPTION...: configures as a user would, on a system with that version of libraft, or with "none".
configure() {
    rm -f pc/raft.pc
    [ "$1" = none ] || sed "s/^Version:.*/Version: $1/" "$(pkg-config --variable pcfiledir raft)/raft.pc" > pc/raft.pc
    PKG_CONFIG_PATH='' PKG_CONFIG_LIBDIR=$dir/pc cmake -S "$root" -B plain "${@:2}" > configured 2>&1
}
refuses() { ! configure "${@:2}" && tr -s ' \n' ' ' < configured | grep -qF "$1"; } # MESSAGE LIBRAFT_VERSION OPTION...
links() { configure "${@:2}" && grep -q " $1" plain/server/CMakeFiles/ksd.dir/link.txt; } # LIBRARY LIBRAFT_VERSION OPTION...
for name in lmdb libmicrohttpd gnutls libcurl zlib; do cp "$(pkg-config --variable pcfiledir $name)/$name.pc" pc; done

check "a plain configuration uses the system's libraft 0.22.1" links '/usr/[^ ]*/libraft.a' 0.22.1
check "and optimizes every file" output_lacks '^(?!.* -O2 )' jq -r '.[].command' plain/compile_commands.json
check "and leaves out the tests" [ ! -e plain/tests ]
check "a source archive with another checksum is rejected" refuses "its SHA-256 must be" none -DQUORATE_LIBRAFT_SOURCE="$root/LICENSE"
check "a missing source archive is named" refuses "$dir/missing" none -DQUORATE_LIBRAFT_SOURCE="$dir/missing"
for version in 0.22.0 0.22.2 0.22.10 none; do
    check "a shared libraft $version is rejected" refuses "requires exactly libraft 0.22.1 (found: $version)" $version -DQUORATE_SHARED_RAFT=ON
    check "libraft $version is replaced by the pinned source" links ../libraft/libraft.a $version -DQUORATE_SHARED_RAFT=OFF -DQUORATE_LIBRAFT_SOURCE=
done
builds_offline() {
    mv plain/libraft/raft_0.22.1.orig.tar.gz copy.tar.gz && rm -r plain/libraft &&
        QUORATE_LIBRAFT_SOURCE=$dir/copy.tar.gz PKG_CONFIG_PATH='' PKG_CONFIG_LIBDIR=$dir/pc unshare --net cmake plain > /dev/null &&
        cmake --build plain --target raft > /dev/null && nm plain/libraft/libraft.a | grep -q ' T raft_step$'
}
check "libraft builds from a local copy without a network" builds_offline
downloads_upstream() { # A local file stands for the upstream archive, whose digest differs from Debian's.
    echo "include($root/tools/cmake/libraft/source.cmake)
          set(raft_url file://$root/LICENSE)
          file(SHA256 $root/LICENSE raft_upstream_sha256)
          raft_fetch($dir/upstream.tar.gz)" > fetch.cmake
    QUORATE_LIBRAFT_SOURCE='' unshare --net env PATH=/nonexistent "$(command -v cmake)" -P fetch.cmake && cmp upstream.tar.gz "$root/LICENSE"
}
check "without an apt mirror, the upstream archive is accepted" downloads_upstream

rejects_header() {
    mkdir include && sed 's/RAFT_VERSION_RELEASE 1$/RAFT_VERSION_RELEASE 2/' "$(pkg-config --variable includedir raft)/raft.h" > include/raft.h
    gcc -fsyntax-only -D_GNU_SOURCE -Iinclude -I"$root" "$root/cluster/raft/raft_node_version.c" 2>&1 | grep -q 'error.*exactly libraft 0.22.1'
}
check "nor does it compile with the header of another version" rejects_header

ksd_with_libraft() { # VERSION_NUMBER: Debian's libraft does not export its version, so a preloaded library does.
    echo "int raft_version_number(void) { return $1; }" | gcc -shared -fPIC -xc -o version.so - &&
        ASAN_OPTIONS=verify_asan_link_order=0 LD_PRELOAD=$dir/version.so "${QUORATE_BIN:-$root/build/dev/bin}/ksd" --make-node-key "key$1" 2> refused
}
ksd_with_libraft 2300
check "ksd refuses a libraft that reports another version" [ $? = 1 -a ! -e key2300 ]
check "and names both versions" grep -q 'libraft 0.23.0 is loaded, but exactly 0.22.1 is required' refused
check "ksd accepts one that reports 0.22.1" ksd_with_libraft 2201

rejects_source() {
    ! QUORATE_LIBRAFT_SOURCE=$root/LICENSE "$root/deploy/install-libraft" 2> refused &&
        tr -s ' \n' ' ' < refused | grep -q 'its SHA-256 must be'
}
check "install-libraft rejects a source archive with another checksum" rejects_source

mkdir tools && ln -s "$(command -v fold)" "$(command -v sed)" "$(command -v sort)" "$(command -v pkg-config)" tools/
printf 'ID=fedora\nPRETTY_NAME="Fedora Linux"\n' > os-release
on_fedora() { # without package tools in PATH, any attempt to install would fail
    PKG_CONFIG_PATH=$dir/pc unshare -m -n sh -c 'mount --bind os-release /etc/os-release && PATH=$PWD/tools /bin/bash "$0" --lab' \
        "$root/deploy/install-deps" > listed 2>&1
}
lists_only() { on_fedora && grep -q 'Fedora Linux is not Debian' listed && grep -q liblmdb-dev listed; }
check "on another distribution install-deps only lists the dependencies" lists_only
minimum() { grep -ohP "$1\K[0-9.]+" "$root"/{CMakeLists.txt,tools/cmake/{compiler,dependencies}.cmake}; } # PRECEDING_TEXT
install /dev/stdin tools/cmake <<< $'#!/bin/sh\necho cmake version 3.9.1'
install /dev/stdin tools/gcc <<< $'#!/bin/sh\necho 15.2.0'
sed -i 's/^Version:.*/Version: 1.1.1/' pc/lib{crypto,curl}.pc
on_fedora
check "it fails there if versions are too old" [ $? = 1 ]
for required in "GCC $(minimum 'requires GCC ')" "CMake $(minimum 'required\(VERSION ')" "OpenSSL $(minimum 'libcrypto>=')" \
    "libcurl $(minimum 'libcurl>=')"; do
    check "it requires $required, as the build does" grep -qF "$required or later is required" listed
done
"$root/deploy/install-deps" --typo 2> /dev/null
check "install-deps rejects an unknown option" [ $? = 2 ]

export GNUPGHOME=$dir/gnupg
mkdir -m 0700 "$GNUPGHOME"
new_key() { gpg --batch --quiet --passphrase '' "${@:3}" --quick-generate-key "$1" ed25519 sign "$2" 2> /dev/null; } # USER_ID EXPIRY OPTION...
new_key '<good@example.net>' never
new_key '<expired@example.net>' 1d --faked-system-time 20200101T000000
release_refuses() { # MESSAGE ARGUMENT...
    ! "$root/deploy/release" "${@:2}" > refused 2>&1 && grep -q -- "$1" refused && [ ! -e release ]
}
check "a release needs a key" release_refuses "--key is required" release
check "that exists" release_refuses "no secret key 'other@example.net'" --key other@example.net release
check "is unambiguous" release_refuses "matches several keys" --key example.net release
check "and can sign" release_refuses "cannot sign" --key expired@example.net release
check "it needs a URL that apt accepts" release_refuses "--url must begin" --key good@example.net --url apt.example.net release
check "and overwrites nothing" release_refuses "not an empty directory" --key good@example.net archive
DOCKER_HOST=unix://$dir/no-docker check "its image needs Docker" release_refuses "--no-image" --key good@example.net release
gpgconf --kill gpg-agent
check_end
