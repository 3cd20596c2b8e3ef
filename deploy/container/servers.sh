# shellcheck shell=bash
# Starts, queries and deletes the key server containers of this host.

compose() { (cd "$dir" && $COMPOSE "$@"); }
ksctl_at() { docker exec "quorate-ks$1" ksctl "${@:2}"; }
has_volume() { docker volume inspect "quorate_ks$1" > /dev/null 2>&1; }

# These use the image that "up" is about to start, and otherwise the saved one.
image_run() { # PROGRAM ARGUMENT...
    docker run --rm -i --read-only --network none --cap-drop ALL --log-driver none --no-healthcheck --entrypoint "$1" \
        "${image:-$(setting QUORATE_IMAGE)}" "${@:2}"
}
image_jq() { image_run jq "$@"; }
image_ksctl() { image_run ksctl "$@" < /dev/null; }
image_has_jq() { image_jq --version < /dev/null > /dev/null 2>&1; }

# A temporary container is slower, but a server that is still to be upgraded may lack jq.
jq_at() { # N ARGUMENT...
    if docker exec "quorate-ks$1" jq --version > /dev/null 2>&1; then docker exec -i "quorate-ks$1" jq "${@:2}"; else image_jq "${@:2}"; fi
}

# Prefers a local server that is ready to one that is only running.
running_server() {
    local probe n
    for probe in readyz livez; do
        for n in $(local_servers); do
            if ksctl_at "$n" show $probe > /dev/null 2>&1; then echo "$n" && return; fi
        done
    done
    die "no key server is running on this host; run: $self up"
}

# A new node key could not decrypt an existing volume.
check_node_keys() {
    local n
    for n in $(local_servers); do
        if has_volume "$n" && [ ! -s "$dir/ks$n/node.key" ]; then
            die "volume quorate_ks$n exists, but its key $dir/ks$n/node.key is missing; restore the key or replace the server"
        fi
    done
}

write_secrets() {
    local n secret=${QUORATE_BOOTSTRAP_SECRET:-}
    [ -z "$secret" ] || write_secret "$dir/bootstrap.secret" "$secret"
    for n in $(local_servers); do
        if [ -e "$dir/ks$n/bootstrap.secret" ] && ! cmp -s "$dir/bootstrap.secret" "$dir/ks$n/bootstrap.secret"; then
            compose stop "ks$n" # so that it starts with the corrected secret
        fi
        ensure_server_secrets "$dir" "$n"
        [ -z "${QUORATE_JOIN_TOKEN:-}" ] || write_secret "$dir/ks$n/join.token" "$QUORATE_JOIN_TOKEN"
    done
}

# wait_ready N SECONDS: reports each new reason for waiting, and fails early if the server keeps exiting.
wait_ready() {
    local end=$((SECONDS + $2)) status reason shown='' restarts now
    restarts=$(docker inspect -f '{{.RestartCount}}' "quorate-ks$1")
    until status=$(ksctl_at "$1" json show readyz 2> /dev/null); do
        [ -n "$status" ] && reason=$(jq_at "$1" -r '.reason // ""' <<< "$status" 2> /dev/null) || reason=''
        if [ -n "$reason" ] && [ "$reason" != "$shown" ]; then echo "ks$1: $reason" && shown=$reason; fi
        now=$(docker inspect -f '{{.RestartCount}}' "quorate-ks$1")
        if [ $SECONDS -ge $end ] || [ "$now" -gt $((restarts + 1)) ]; then
            docker logs --tail 10 "quorate-ks$1" >&2
            die "ks$1 is not ready; its last log lines are above"
        fi
        sleep 1
    done
}

sees_all() { [ "$(nodes "$1" 2> /dev/null | grep -c ' up ')" -ge 3 ]; }

# needs_full_restart N: is the server an older release below cluster level 7? This release ignores such peers, and is not ready until
# a majority has converted their data. This reads the text output, because it runs before an image with jq exists.
needs_full_restart() {
    [[ $(ksctl_at "$1" cluster status) =~ Level\ +:\ [1-6][[:space:]] ]] &&
        { ksctl_at "$1" show readyz || [[ $(ksctl_at "$1" --version) = "ksctl 0."[1-6].* ]]; }
} > /dev/null 2>&1

# A stopped server is not refused, because starting it is the last step of the procedure.
check_upgrade() {
    ! is_single_host && needs_full_restart "$(local_servers)" || return 0
    # Without a tag, this only fills the cache, so that the cluster need not be stopped for a build that is slow or fails.
    [ "$image" != "$LOCAL_IMAGE" ] || docker_build "the new image" -f "$here/Dockerfile" --target ksd
    die "the cluster level is below 7, so the hosts cannot be upgraded to this release one at a time. Nothing was changed.
Either upgrade every host to 0.7.0 first, or restart the whole cluster:
  1. Take a backup: ksctl cluster backup before-upgrade.backup
  2. On every other host, update the clone and run this command, which prepares the image.
  3. On every host, run: $0 down
  4. On every host, repeat this command. The first host waits for the second.
Until two hosts have started, no branch can register. Traffic continues until its keys expire."
}

# A running cluster is updated one server at a time, so that it keeps its quorum.
start_servers() {
    local n stopped=() running=()
    for n in 3 2 1; do
        if is_single_host && needs_full_restart $n; then
            echo "The cluster level is below 7, so all three key servers restart together."
            compose up -d
            return
        fi
        if is_single_host && ksctl_at $n show readyz > /dev/null 2>&1; then running+=("$n"); else stopped+=("$n"); fi
    done
    if [ ${#running[@]} -ge 2 ]; then
        for n in "${stopped[@]}" "${running[@]}"; do
            compose up -d "ks$n"
            wait_ready "$n" 120
            retry 60 sees_all "$n" || die "ks$n did not reconnect; the remaining servers were not updated"
        done
    else
        compose up -d
    fi
}

delete_server() { # N
    stop_timers # The backup timer may use the volume.
    docker rm -f "quorate-ks$1" > /dev/null 2>&1 || true
    if has_volume "$1"; then docker volume rm "quorate_ks$1" > /dev/null; fi
    rm -f "$dir/ks$1/node.key" "$dir/ks$1/join.token"
}

destroy() {
    local n
    [ "$*" = --yes ] || die "this permanently deletes the key servers of this host; confirm with: $0 destroy --yes"
    for n in 1 2 3; do delete_server $n; done
    rm -f "$dir"/{.env,compose.yaml,ca.pem,viewer.token,viewer.name,initial-policy.conf,bootstrap.secret} "$dir"/ks?/bootstrap.secret
    for n in ksctl ksd; do ! is_wrapper "$bin_dir/$n" || rm "$bin_dir/$n"; done
    rm -f "$dir/bin/quorate" "${MODULES[@]/#/"$dir"/bin/}" "$dir"/timers/{backup,crl}/status
    [ ! -d "$dir/bin" ] || rmdir --ignore-fail-on-non-empty "$dir/bin"
    echo "The key servers are deleted. The backup key, the backups and your own files remain in $dir."
}
