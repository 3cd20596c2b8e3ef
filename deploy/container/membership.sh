# shellcheck shell=bash
# Replaces a key server, or moves two of them to other hosts.

is_connected() { [[ $(nodes "$1") = *" $2 up"* ]]; } # N HOST:PORT
is_disconnected() { ! is_connected "$@"; }

# Nothing is deleted until a majority has committed the removal.
replace() {
    local n lost='' survivor='' endpoint token
    learn_hosts
    for n in 1 2 3; do
        if [ "$*" = $n ] || [ "$*" = ks$n ] || { ! is_single_host && [ "$*" = "$(setting "KS${n}_CLUSTER_HOST")" ]; }; then lost=$n; fi
    done
    [ -n "$lost" ] || die "usage: $0 replace 1|2|3|HOST"
    [ "$lost" != "$(local_servers)" ] || die "ks$lost is the server of this host; run this command on one of the other hosts"
    endpoint=$(cluster_endpoint "$lost")
    for n in $(local_servers); do
        [ "$n" != "$lost" ] || continue
        can_spare "$n" "$endpoint" || die "cannot replace ks$lost: the other two key servers must be running and connected"
        survivor=$n
    done
    [[ $(nodes "$survivor") = *" $endpoint "* || $(nodes "$survivor" | wc -l) -lt 3 ]] ||
        die "the cluster has no server at $endpoint; correct the addresses of ks$lost in $dir/.env from: $0 ksctl cluster status"
    if is_single_host; then
        docker stop "quorate-ks$lost" > /dev/null 2>&1 || true
    elif ! retry 5 is_disconnected "$survivor" "$endpoint"; then
        die "ks$lost is still running; stop it first"
    fi
    retry 60 remove_node "$survivor" "$endpoint" || die "cannot remove ks$lost from the cluster; its data is unchanged"
    token=$(ksctl_at "$survivor" cluster token)
    if ! is_single_host; then
        echo "Run this command on the new ${endpoint%:*}, after \"deploy/container/quorate destroy --yes\" if it has old data:"
        print_up_command "QUORATE_JOIN_TOKEN=$token"
        echo "If the new host has another name or address, change it in --peers."
        return
    fi
    delete_server "$lost"
    ensure_secret "$dir/ks$lost/node.key"
    write_secret "$dir/ks$lost/join.token" "$token"
    compose up -d "ks$lost"
    wait_ready "$lost" 120
    update_timers
    retry 120 has_three_voters "$lost" || die "ks$lost joined, but is not a voter yet; see: $0 ksctl cluster status"
    rm "$dir/ks$lost/join.token"
    echo "ks$lost is replaced. The cluster has three voters."
}

# have_joined HOST...: are their servers connected, and does every server vote?
have_joined() {
    local host
    for host; do is_connected 1 "$host:8481" || return 1; done
    [ "$(query 1 '.voters == (.nodes | length)' cluster status)" = true ]
}

all_vote() { local n; for n in 1 2 3; do ksctl_at $n show voting > /dev/null || return 1; done; }
is_readdressed() { all_vote && is_connected 1 "$(cluster_endpoint "$1")"; } # N

readdress() { # N HOST
    save_setting "KS$1_CLUSTER_HOST" "$2"
    save_setting QUORATE_PEERS "$(cluster_endpoint 1),$(cluster_endpoint 2),$(cluster_endpoint 3)"
    compose up -d "ks$1" && retry 60 is_readdressed "$1"
}

# The servers of one host reach each other on loopback. This gives them, one at a time, the address that other hosts can reach.
# A server that the others cannot reach there does not count towards the quorum, so the next restart must wait for all three.
leave_loopback() {
    local n failed
    for n in 3 2 1; do
        ! readdress $n "$(setting KS1_ADVERTISE)" || continue
        failed="this host does not reach its own address $(cluster_endpoint $n)"
        readdress $n 127.0.0.1 || die "$failed, and ks$n did not return to loopback; see: $0 ksctl status"
        die "$failed, so ks$n has returned to loopback. Allow that in the firewall or NAT, and repeat this command"
    done
}

# The new servers join before the old ones leave, so the cluster never has fewer than three voters. An interrupted move can be repeated.
move() {
    local address peers settings n host token
    [[ $# = 2 && " $*" != *" -"* ]] || die "usage: $0 move HOST2 HOST3"
    is_single_host || die "the key servers already run on three hosts"
    set -- "${@,,}"
    address=$(setting KS1_ADVERTISE) peers=$(setting KS1_ADVERTISE),$1,$2
    settings=$(three_host_settings)
    for host; do
        [ -z "$(ip -o address show to "$(resolve "$host")")" ] || die "$host is this host; name the two other hosts"
    done
    if ! have_joined "$@" 2> /dev/null; then
        retry 30 all_vote || die "all three key servers must be up to date, running and connected; run: $0 up"
        leave_loopback
        for host; do
            ! is_connected 1 "$host:8481" || continue
            token=$(ksctl_at 1 cluster token)
            echo "Run this command on $host:"
            print_up_command "QUORATE_JOIN_TOKEN=$token" "$peers"
        done
        echo "Waiting for both servers to join."
        retry 3600 have_joined "$@" || die "the new servers did not join; repeat this command to get new tokens"
    fi
    for n in 3 2; do
        docker stop "quorate-ks$n" > /dev/null 2>&1 || true
        retry 60 remove_node 1 "$(cluster_endpoint $n)" || die "cannot remove the old ks$n; repeat this command"
        delete_server $n
    done
    { grep -vE '^(KS[123]_|COMPOSE_PROFILES=|QUORATE_PEERS=)' "$dir/.env" && echo "$settings"; } > "$dir/.env.new"
    mv "$dir/.env.new" "$dir/.env"
    compose up -d
    wait_ready 1 120
    update_timers
    echo "The key servers now run on ${peers//,/, }."
}
