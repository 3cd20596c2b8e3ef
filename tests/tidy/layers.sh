#!/usr/bin/env bash
# layers.sh [ROOT] - checks the form of #include lines, private headers, where external libraries are used, and the top-level
# directories, after a self-test with planted violations. modules.sh checks the order of the modules.
set -euo pipefail
export LC_ALL=C

# outside header, by its beginning: files that may include it
homes='
openssl/       proto/crypto/* cluster/link/raft_transport* cluster/certs/certs*
raft.h         cluster/raft/raft_node*
raft/          cluster/raft/raft_node*
lmdb.h         storage/store*
uv.h           *loop_uv* server/daemon/* gm-agent/daemon/* *crypto_pool* *raft_transport*
uv/            *loop_uv* server/daemon/* gm-agent/daemon/* *crypto_pool* *raft_transport*
microhttpd.h   api/http/http_server*
zlib.h         api/http/gzip*
gnutls/        api/http/http_server*
libconfig.h    base/conf/conf*
cap-ng.h       base/sandbox*
seccomp.h      base/sandbox*
curl/          tools/ksctl/*
'

declare -A homes_of
while read -r header patterns; do [[ -z $header ]] || homes_of[$header]=$patterns; done <<<"$homes"

# is_at_home FILE HEADER: an outside header without a home may be used anywhere.
is_at_home() {
    local header pattern
    for header in "${!homes_of[@]}"; do
        [[ $2 == "$header"* ]] || continue
        set -f
        for pattern in ${homes_of[$header]}; do
            # shellcheck disable=SC2053
            [[ $1 == $pattern ]] && { set +f; return 0; }
        done
        set +f
        return 1
    done
    return 0
}

# check ROOT: prints each wrong line; true if there is none.
check() {
    local root=$1 file line text target bad=0 seen=0 found
    found=$(cd "$root" && for floor in base proto storage cluster api server gm-agent tools; do
        [ -d "$floor" ] && find "$floor" -name '*.[ch]' -exec \
            grep -HnE '^[[:space:]]*#[[:space:]]*include' {} + || true
    done)
    while IFS=: read -r file line text; do
        [[ -n $file ]] || continue
        seen=$((seen + 1))
        if [[ $text =~ include[[:space:]]*\"([^\"]*)\" ]]; then
            target=${BASH_REMATCH[1]}
            if [[ $target != */* || $target == ./* || $target == *../* ]]; then
                echo "$file:$line: \"$target\": write the path from the root of the tree"
            elif [[ $target =~ _(internal|parts)\.h$ && ${target%/*} != "${file%/*}" ]]; then
                echo "$file:$line: \"$target\": only files beside it may use it"
            else
                continue
            fi
        elif [[ $text =~ include[[:space:]]*\<([^\>]*)\> ]]; then
            target=${BASH_REMATCH[1]}
            is_at_home "$file" "$target" && continue
            echo "$file:$line: <$target>: this header has its home elsewhere"
        else
            echo "$file:$line: an include without a plain name"
        fi
        bad=$((bad + 1))
    done <<<"$found"
    [ "$bad" -eq 0 ] && [ "$seen" -gt 0 ]
}

# check_neutral ROOT: group management uses no IKEv1 or GDOI declaration that reaches it through another header.
check_neutral() {
    ! (cd "$1" && grep -rnE '(struct |\b)(isakmp|ike|ike2|gsa|mm|main_mode|gdoi|pull)_[a-z_]+ ?[(*]|push_(ack|build)|core->gdoi' server/group proto/group)
}

# check_top_level ROOT: the tree has no top-level directories but these. Hidden directories and the build output do not count.
check_top_level() {
    local path name bad=0
    for path in "$1"/*/; do
        name=$(basename "$path")
        [[ " api base build cluster deploy docs gm-agent proto server storage tests tools " == *" $name "* ]] && continue
        echo "$name/: unknown top-level directory (docs/design/architecture.md#layers)"
        bad=1
    done
    return $bad
}

# plant FILE LINE: the scratch tree, otherwise in order, gets one line; it must be found, alone.
plant() {
    local out
    rm -rf "$scratch/tree"
    mkdir -p "$scratch/tree/base" "$(dirname "$scratch/tree/$1")"
    printf '#include <stdio.h>\n#include "base/err.h"\n' >"$scratch/tree/base/fine.c"
    check "$scratch/tree" || { echo "self-test: a clean tree is refused"; exit 1; }
    printf '%s\n' "$2" >"$scratch/tree/$1"
    if out=$(check "$scratch/tree"); then
        echo "self-test: not found in $1: $2"
        exit 1
    fi
    [[ $out == "$1:1: "* && $(wc -l <<<"$out") -eq 1 ]] || { echo "self-test: wrong report: $out"; exit 1; }
}

# accept FILE LINE: the same, but the line is right.
accept() {
    rm -rf "$scratch/tree"
    mkdir -p "$(dirname "$scratch/tree/$1")"
    printf '%s\n' "$2" >"$scratch/tree/$1"
    check "$scratch/tree" || { echo "self-test: refused in $1: $2"; exit 1; }
}

self_test() {
    scratch=$(mktemp -d)
    trap 'rm -rf "$scratch"' EXIT
    plant server/x.c '#include "core.h"'
    plant server/x.c '#include "base/../proto/wire/payload.h"'
    plant server/x.c '#include HEADER'
    plant proto/ike/x.c '#include <openssl/evp.h>'
    plant cluster/log/wal.c '#include <raft.h>'
    plant cluster/state/ks_state.c '#include <raft/fixture.h>'
    plant storage/group_table.c '#include <lmdb.h>'
    plant server/core/core.c '#include <uv.h>'
    plant api/auth.c '#include <microhttpd.h>'
    plant server/config/config.c '#include <libconfig.h>'
    plant api/http/http_server.c '#include <curl/curl.h>'
    plant server/daemon/server.c '#include "server/config/config_parts.h"'
    accept gm-agent/datapath/user/x.c '#include "gm-agent/datapath/datapath.h"'
    accept proto/crypto/dh.c '#include <openssl/evp.h>'
    accept cluster/link/raft_transport_tls.c '#include <openssl/ssl.h>'
    accept gm-agent/daemon/loop.c '#include <uv.h>'
    accept tools/ksctl/main.c '#include "api/routes.def"'
    rm -rf "$scratch/tree"
    mkdir -p "$scratch/tree/cluster/node"
    check_top_level "$scratch/tree" || { echo "self-test: a known top-level directory is rejected"; exit 1; }
    mkdir "$scratch/tree/page"
    check_top_level "$scratch/tree" > /dev/null && { echo "self-test: an unknown top-level directory is not found"; exit 1; }
    rm -rf "$scratch"
    trap - EXIT
}

(self_test)
root=${1:-$(cd "$(dirname "$0")/../.." && pwd)}
wrong=0
check "$root" || wrong=1
check_top_level "$root" || wrong=1
check_neutral "$root" || wrong=1
[ $wrong = 0 ] || exit 1
echo "layers: private headers and external libraries stay in their modules"
