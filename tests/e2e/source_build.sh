#!/usr/bin/env bash
# Building from source elsewhere: the commit in --version, the agent-only build, and install-deps on another distribution.
set -u
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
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

lists_only() { # without package tools in PATH, any attempt to install would fail
    mkdir tools && ln -s "$(command -v fold)" "$(command -v sed)" tools/
    printf 'ID=fedora\nPRETTY_NAME="Fedora Linux"\n' > os-release
    unshare -m -n sh -c 'mount --bind os-release /etc/os-release && PATH=$PWD/tools /bin/bash "$0" --lab' \
        "$root/deploy/install-deps" > listed && grep -q 'Fedora Linux is not Debian' listed && grep -q libraft-dev listed
}
check "on another distribution install-deps only lists the dependencies" lists_only
"$root/deploy/install-deps" --typo 2> /dev/null
check "install-deps rejects an unknown option" [ $? = 2 ]
check_end
