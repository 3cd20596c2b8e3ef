#!/usr/bin/env bash
# layers.sh [ROOT] - do all #include lines follow the arrows of docs/design/architecture.md? First proves on a tree of
# its own, with one mistake of each kind planted, that a mistake is found.
set -euo pipefail
export LC_ALL=C

# folder: folders and files that it may include. The longest folder that matches a file counts.
arrows='
base:                      base
proto/wire:                base proto/wire
proto/crypto:              base proto/wire proto/crypto
proto/ike:                 base proto/wire proto/crypto proto/ike
proto/group:               base proto/wire/numbers.h proto/wire/id_payload.h proto/wire/vendor_id.h proto/crypto proto/group
proto/gdoi:                base proto/wire proto/crypto proto/ike proto/group proto/gdoi
proto/ikev2:               base proto/wire proto/crypto proto/ike/ike_policy.h proto/ike/ike_task.h proto/ikev2
proto/gikev2:              base proto
proto/coop:                base proto/wire proto/coop
storage:                   base proto storage
cluster/command:           base proto storage cluster/command
cluster/state:             base proto storage cluster/command cluster/state cluster/access/denial.h
cluster/keys:              base proto storage cluster/command cluster/state cluster/keys cluster/access/holders.h
cluster/apply:             base proto storage cluster/command cluster/state cluster/keys cluster/apply cluster/access
cluster/access:            base proto storage cluster/command cluster/state cluster/keys cluster/apply cluster/access
cluster/access/denial.h:   base cluster/access/denial.def
cluster/access/holders.h:  cluster/state cluster/access/credential.h
cluster/access/holders.c:  base proto storage cluster/keys/timeline.h cluster/access/holders.h
cluster/log:               base proto storage cluster/log
cluster/raft:              base proto storage cluster/log cluster/raft
cluster/certs:             base proto storage cluster/log cluster/certs
cluster/link:              base proto storage cluster/certs cluster/link
cluster/join:              base proto storage cluster/certs cluster/link cluster/join
cluster/node:              base proto storage cluster
cluster/status:            base proto storage cluster
cluster/rollback:          base proto storage cluster
cluster/recovery:          base proto storage cluster
cluster/policy:            base proto storage cluster/cluster.h cluster/command cluster/state cluster/keys cluster/apply cluster/access cluster/policy
cluster:                   base proto storage cluster
api/http:                  base proto storage cluster api/mailbox.h api/op.h api/route.h api/routes.def api/http
api/view:                  base proto storage cluster api/http api/view
api/health:                base proto storage cluster api/http api/view api/health
api/handlers:              base proto storage cluster api/mailbox.h api/op.h api/route.h api/routes.def api/http api/view api/health api/handlers
api:                       base proto storage cluster api
server/config:             base proto storage cluster server/config
server/ike:                base proto storage cluster server/core/job.h server/ike
server/core:               base proto storage cluster api server/config server/core
server/core/core.h:        server
server/core/core.c:        server
server/group:              base proto/crypto proto/group storage cluster api server/core/context.h server/core/policy_tell.h server/succession server/group
server/succession:         base proto cluster server/core/context.h server/ike server/succession
server/compat:             base cluster server/group server/compat
server/gdoi:               base proto storage cluster api server/config server/ike server/succession server/group server/gdoi
server/gikev2:             base proto storage cluster api server/config server/ike server/succession server/group server/gikev2
server/upstream:           base proto storage cluster api server/config server/group/coverage_log.h server/gdoi server/upstream
server/announce:           base proto storage cluster api server/config server/gdoi server/upstream server/announce
server/policy:             base proto storage cluster api server/config server/ike server/upstream server/core server/group server/compat server/policy
server/status:             base proto storage cluster api server/core/core.h server/status
server/rest:               base proto storage cluster api server/config server/core/core.h server/upstream server/policy server/rest
server/daemon:             base proto storage cluster api server
server:                    base proto storage cluster api server
gm-agent/config:           base proto gm-agent/config
gm-agent/host:             base proto gm-agent/config gm-agent/host
gm-agent/datapath/packet:  base proto gm-agent/host/topology.h gm-agent/datapath/packet
gm-agent/datapath/kernel:  base proto gm-agent/config gm-agent/host gm-agent/datapath/datapath.h gm-agent/datapath/packet gm-agent/datapath/kernel
gm-agent/datapath/guard:   base proto gm-agent/config gm-agent/host gm-agent/datapath/datapath.h gm-agent/datapath/packet gm-agent/datapath/kernel gm-agent/datapath/guard
gm-agent/datapath/user:    base proto gm-agent/config gm-agent/host gm-agent/datapath/datapath.h gm-agent/datapath/packet gm-agent/datapath/kernel gm-agent/datapath/guard gm-agent/datapath/user
gm-agent/datapath/xfrm:    base proto gm-agent/config gm-agent/host gm-agent/datapath/datapath.h gm-agent/datapath/policy_build.h gm-agent/datapath/packet gm-agent/datapath/kernel gm-agent/datapath/guard gm-agent/datapath/xfrm
gm-agent/datapath:         base proto gm-agent/config gm-agent/host gm-agent/datapath
gm-agent/member:           base proto gm-agent/config gm-agent/datapath/datapath.h gm-agent/datapath/packet gm-agent/member
gm-agent/show:             base proto gm-agent/config gm-agent/host/topology.h gm-agent/host/route_lookup.h gm-agent/datapath/datapath.h gm-agent/datapath/policy_build.h gm-agent/datapath/packet gm-agent/member gm-agent/show
gm-agent/explain:          base proto gm-agent/config gm-agent/datapath/datapath.h gm-agent/datapath/packet gm-agent/member gm-agent/show gm-agent/explain
gm-agent/router:           base proto gm-agent/config gm-agent/host gm-agent/datapath gm-agent/router
gm-agent/upgrade:          base proto gm-agent/config gm-agent/host gm-agent/datapath gm-agent/member gm-agent/show gm-agent/router gm-agent/upgrade
gm-agent:                  base proto gm-agent
tools/coop-learn:          base proto tools/coop-learn
tools/hooks:               base tools/hooks
tools/ios:                 base proto server/config gm-agent/config/config.h tools/ios
tools/ksctl:               base api/routes.def tools/ios/import.h tools/ios/router_config.h tools/ksctl
'

# part of struct cluster (cluster/node/*.h): the files that write its fields. Others read them, or ask for a change; what opens and closes
# the whole may write all.
owners='
proposals  cluster_apply
forwards   cluster_forward
peers      cluster_peer cluster_health cluster_peers_file
promises   promises
rejoin     rejoin
clone      clone
lead       cluster_lead
membership membership
removals   removal_request
marks      cluster_mark
cert       cluster_cert
authority  cluster_ca
time       cluster_time
writer     cluster_disk cluster_backup
files      cluster_files
term       cluster_term
door       cluster_member
removed_ms cluster_removed
conditions cluster_conditions
levels     cluster_level
history    history
'

# outside header, by its beginning: files that may include it
homes='
openssl/       proto/crypto/* cluster/link/raft_transport* cluster/certs/certs*
raft.h         cluster/raft/raft_node*
raft/          cluster/raft/raft_node*
lmdb.h         storage/store*
uv.h           *loop_uv* server/daemon/* *crypto_pool* *raft_transport*
uv/            *loop_uv* server/daemon/* *crypto_pool* *raft_transport*
microhttpd.h   api/http/http_server*
zlib.h         api/http/gzip*
gnutls/        api/http/http_server*
libconfig.h    base/conf/conf*
cap-ng.h       base/sandbox*
seccomp.h      base/sandbox*
curl/          tools/ksctl/*
'

declare -A targets_of
while read -r folder allowed; do [[ -z $folder ]] || targets_of[${folder%:}]=$allowed; done <<<"$arrows"

# may_include FILE TARGET: is there an arrow from the file to the included one?
may_include() {
    local folder=$1 target
    while [[ $folder == */* && ! -v targets_of[$folder] ]]; do folder=${folder%/*}; done
    for target in ${targets_of[$folder]:-}; do
        [[ $2 == "$target" || $2 == "$target"/* ]] && return 0
    done
    return 1
}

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
            elif may_include "$file" "$target"; then
                continue
            else
                echo "$file:$line: \"$target\": no arrow leads there (docs/design/architecture.md#layers)"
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

# check_owners ROOT: each part of struct cluster is written by its own files.
check_owners() {
    local part files file line text bad=0
    while read -r part files; do
        [[ -n $part ]] || continue
        while IFS=: read -r file line text; do
            file=${file##*/}
            [[ " $files cluster cluster_open " == *" ${file%.c} "* ]] && continue
            echo "$file:$line: writes $part, which belongs to $files"
            bad=1
        done < <(cd "$1" && grep -nHE -- "(->$part\.[a-z_.]+(\[[^]]*\])?[a-z_.]*|c->$part) *([-+|&]?=[^=]|\+\+|--)" cluster/*.c cluster/node/*.c cluster/rollback/*.c cluster/status/*.c 2>/dev/null)
    done <<<"$owners"
    return $bad
}

# check_calls ROOT: the parts ask nothing of what drives them. cluster/cluster.c takes its turn behind each event.
check_calls() {
    local name calls bad=0
    while read -r name; do
        calls=$(cd "$1" && grep -nHwE "$name" cluster/node/*.c cluster/rollback/*.c cluster/status/*.c 2> /dev/null || true)
        [ -n "$calls" ] || continue
        echo "$calls: calls upward, into cluster/cluster.c or cluster_open.c"
        bad=1
    done < <(cd "$1" && sed -nE 's/^[a-z][a-z0-9_ ]*[ *](cluster_[a-z_]+)\(.*/\1/p' cluster/cluster.c cluster/cluster_open.c 2>/dev/null | sort -u)
    return $bad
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
    plant base/x.c '#include "proto/wire/payload.h"'
    plant proto/wire/x.h '#include "proto/ike/isakmp_sa.h"'
    plant proto/crypto/x.c '#include "proto/gdoi/pull.h"'
    plant proto/gdoi/x.c '  #  include "storage/store.h"'
    plant server/group/x.c '#include "proto/ike/isakmp_sa.h"'
    plant server/group/x.c '#include "proto/gdoi/push_ack.h"'
    plant server/group/x.c '#include "server/gdoi/gdoi.h"'
    plant server/group/x.c '#include "server/core/core.h"'
    plant proto/group/x.c '#include "proto/wire/gdoi_sa.h"'
    plant storage/x.c '#include "cluster/state/ks_state.h"'
    plant cluster/x.c '#include "api/mailbox.h"'
    plant api/x.c '#include "server/core/core.h"'
    plant tools/ksctl/x.c '#include "storage/store.h"'
    plant gm-agent/x.c '#include "server/core/core.h"'
    plant gm-agent/x.c '#include "cluster/command/command.h"'
    plant server/x.c '#include "gm-agent/member/agent.h"'
    plant server/x.c '#include "tests/lib/test.h"'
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
    plant cluster/log/x.c '#include "cluster/raft/raft_node.h"'
    plant cluster/state/x.c '#include "cluster/apply/ks_apply.h"'
    plant gm-agent/datapath/user/x.c '#include "gm-agent/datapath/xfrm/xfrm_plan.h"'
    plant server/daemon/server.c '#include "server/config/config_parts.h"'
    accept gm-agent/datapath/user/x.c '#include "gm-agent/datapath/datapath.h"'
    accept proto/crypto/dh.c '#include <openssl/evp.h>'
    accept cluster/link/raft_transport_tls.c '#include <openssl/ssl.h>'
    accept gm-agent/loop_uv_look.c '#include <uv.h>'
    accept tools/ksctl/main.c '#include "api/routes.def"'
    rm -rf "$scratch/tree"
    mkdir -p "$scratch/tree/cluster/node"
    echo 'void f(struct cluster *c) { c->lead.hold_ms = 0; }' > "$scratch/tree/cluster/node/cluster_mark.c"
    check_owners "$scratch/tree" > /dev/null && { echo "self-test: a write to another's part is not found"; exit 1; }
    echo 'void cluster_stop(struct cluster *c)' > "$scratch/tree/cluster/cluster.c"
    check_calls "$scratch/tree" > /dev/null || { echo "self-test: calls upward are found where there are none"; exit 1; }
    echo 'void f(struct cluster *c) { cluster_stop(c); }' > "$scratch/tree/cluster/node/cluster_mark.c"
    check_calls "$scratch/tree" > /dev/null && { echo "self-test: a call upward is not found"; exit 1; }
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
check_owners "$root" || wrong=1
check_neutral "$root" || wrong=1
check_calls "$root" || wrong=1
[ $wrong = 0 ] || exit 1
echo "layers: all arrows point down"
