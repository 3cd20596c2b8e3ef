# shellcheck shell=bash
# Creates a new cluster from a backup, or from the data of one server.

# newest_backup DIRECTORY: compares the times in the names, because a copy may not keep those of the files.
newest_backup() {
    local names time
    names=$(find "$1/" -maxdepth 1 -name 'quorate-????????-????????T??????Z*.backup' -printf '%f\n' | LC_ALL=C sort -r -t- -k3 | awk -F- '!seen[$2]++')
    [ -n "$names" ] || die "$1 contains no automatic backup; name the file to restore"
    [[ $names != *$'\n'* ]] || die "$1 has backups of several clusters; name the file to restore. The newest of each are:"$'\n'"$names"
    time=${names#quorate-????????-}
    [ "${time:0:8}" -le "$(date -u -d tomorrow +%Y%m%d)" ] || die "$names is dated in the future; check the clock, or name the file to restore"
    echo "${1%/}/$names"
}

# Restores the first local server. ksd refuses a volume that has data.
restore_cluster() {
    local first status=0
    read -r first _ < <(local_servers)
    ! has_timer CRL_URLS || run_timer crl ||
        die "cannot download the current CRLs; to restore without them, remove CRL_URLS from $dir/timers.env"
    echo "Restoring $restore."
    install -g 848 -m 0440 "$restore" "$dir/ks$first/restore.backup"
    compose run --rm -T "ks$first" --restore /etc/quorate/restore.backup < /dev/null || status=$?
    rm "$dir/ks$first/restore.backup"
    [ $status = 0 ] || die "cannot restore $restore"
    start_first_server "$first"
}

# Starts the only server of a new cluster, and creates join tokens for the other two.
start_first_server() {
    local first=$1 n token
    compose up -d "ks$first"
    wait_ready "$first" 120
    for n in 1 2 3; do
        [ $n != "$first" ] || continue
        token=$(ksctl_at "$first" cluster token)
        if is_single_host; then
            write_secret "$dir/ks$n/join.token" "$token"
        else
            echo "Run this command on $(setting "KS${n}_CLUSTER_HOST"):"
            print_up_command "QUORATE_JOIN_TOKEN=$token"
        fi
    done
}

recover() {
    local n
    [ "${1:-}" != --yes ] || set -- "${@:2}" --yes
    set -- "${@#ks}"
    [[ $* =~ ^[123](\ --yes)?$ ]] || die "usage: $0 recover 1|2|3 [--yes]"
    has_volume "$1" || die "this host has no data of ks$1; its servers are: $(local_servers)"
    compose stop
    if is_single_host; then echo "After the recovery of ks$1, the other two servers are replaced with empty ones."; fi
    compose run --rm -T "ks$1" --recover "${@:2}" || die "ks$1 was not recovered; restart the servers with: $0 up"
    for n in $(local_servers); do [ "$n" = "$1" ] || delete_server "$n"; done
    rm -f "$dir/viewer.token"
    write_secrets
    start_first_server "$1"
    compose up -d
    for n in $(local_servers); do wait_ready "$n" 120; done
    rm -f "$dir"/ks?/join.token
    update_timers
    retry 30 print_api_access "$(running_server)" || die "cannot create an API token; see: $0 ksctl cluster status"
}
