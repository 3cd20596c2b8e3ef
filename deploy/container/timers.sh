# shellcheck shell=bash
# The containers that take backups and download CRLs.

stop_timers() { docker rm -f quorate-backup quorate-crl > /dev/null 2>&1 || true; }

has_timer() { grep -qE "^($1)=." <<< "$timer_env"; } # SETTING

# The default applies unless timers.env sets BACKUP_KEEP. In releases up to 0.6.0, deleting that line switched the timer off, so a
# deployment that has had backups and now lacks the line gets an empty default. Only later releases write .digest.
apply_backup_default() {
    local keep=$BACKUP_KEEP_DEFAULT
    if ! grep -q ^QUORATE_BACKUP_KEEP= "$dir/.env"; then
        [[ ! -d $dir/timers/backup || -e $dir/timers/backup/.digest ]] || grep -q ^BACKUP_KEEP= <<< "$timer_env" || keep=''
        save_setting QUORATE_BACKUP_KEEP "$keep"
    fi
    grep -q ^BACKUP_KEEP= <<< "$timer_env" || timer_env+=$'\n'BACKUP_KEEP=$(setting QUORATE_BACKUP_KEEP)
}

print_backup_advice() {
    if has_timer BACKUP_KEEP; then
        printf '\n%s\n' "Backups are automatic. Regularly copy $dir/timers/backup and its key, $dir/backup.key, to another machine."
    else
        printf '\n%s\n' "Backups are switched off. To switch them on, set BACKUP_KEEP=$BACKUP_KEEP_DEFAULT in $dir/timers.env, and run: $self timers"
    fi
}

# run_timer JOB [SECONDS]: runs the job once, or in the background at that interval.
# The download has the network but no access to a key server, and the backup has the reverse.
run_timer() {
    local first user=849 options=(--network host --tmpfs /var/lib/quorate) mode=(--rm)
    read -r first _ < <(local_servers)
    [ "$1" = crl ] || user=848 options=(--network none -v "quorate_ks$first:/var/lib/quorate:ro" -e "KSCTL_SERVER=$SOCKET")
    [ $# = 1 ] || mode=(-d --name "quorate-$1" --restart unless-stopped)
    install -d -m 0755 -o $user -g $user "$dir/timers/$1"
    docker run "${mode[@]}" --init --user $user:$user --read-only --cap-drop ALL --security-opt no-new-privileges --no-healthcheck \
        --log-driver local --env-file /dev/stdin -v "$dir/timers/$1:/var/lib/quorate-timers/$1" "${options[@]}" \
        --entrypoint quorate-timer "$(setting QUORATE_IMAGE)" "$1" ${2:+--every "$2"} <<< "$timer_env" > /dev/null
}

update_timers() {
    apply_backup_default
    stop_timers
    if has_timer BACKUP_KEEP; then run_timer backup 14400; else rm -f "$dir/timers/backup/status"; fi
    if has_timer CRL_URLS; then run_timer crl 900; else rm -f "$dir/timers/crl/status"; fi
}

timers() {
    grep -q quorate-timers "$dir/compose.yaml" || die "upgrade the key servers first, with: $self up"
    update_timers
    ! has_timer CRL_URLS || echo "The CRL timer writes to $dir/timers/crl."
    print_backup_advice
}
