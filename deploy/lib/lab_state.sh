# shellcheck shell=bash
# lab_state.sh - the lab's files and processes.
#
# The directory may also hold the user's files. The lab claims a fixed list of names by writing lab.conf, and deletes only those.
# It finds its processes by their command lines, which contain the directory. The NAME.pid files are only for the user, because
# they name unrelated processes after a reboot.

LAB_PROCESSES=(relay gm1 gm2 ksd1 ksd2 ksd3 holder)
LAB_FILES=({ksd1,ksd2,ksd3,gm1,gm2}.{conf,log,pid} {relay,holder}.{log,pid} ks{1,2,3}.{data,key,run} gm{1,2}.{data,psk}
           backup.key bootstrap.secret)
LAB_HEADER='# Written by deploy/lab.'
LAB_DIR_MAX=90 # The path of a Unix socket has at most 107 bytes.

# A lab of release 0.4.0 or earlier has no lab.conf.
state_is_legacy() {
    [ ! -e "$dir/lab.conf" ] && [ -f "$dir/psk" ] && grep -qsxF "    data_dir = \"$dir/ks1.data\";" "$dir/ksd1.conf"
}

# Sets the variables that state_save wrote. Fails if the directory has no lab.
state_load() {
    local requested=$name
    [[ ! -d $dir || -x $dir ]] || fail "$dir belongs to $(stat -c %U "$dir"); run the command as that user"
    [[ ! -e $dir/lab.conf || -O $dir/lab.conf ]] ||
        fail "the lab in $dir belongs to $(stat -c %U "$dir/lab.conf"); only that user can use it or run 'deploy/lab down'"
    grep -qsxF "$LAB_HEADER" "$dir/lab.conf" || return
    . "$dir/lab.conf"
    [[ -z ${QUORATE_LAB:-} || $name = "$requested" ]] || fail "$dir holds the lab '$name'; set QUORATE_LAB_DIR to use another lab"
}

state_save() {
    local variable
    {
        echo "$LAB_HEADER"
        for variable in name bin mode mode_reason subnet port relay_as_nobody created_dir; do printf '%s=%q\n' $variable "${!variable}"; done
    } > "$dir/lab.conf"
}

state_check_directory() {
    local file
    [[ $dir != *[\"\\$'\n']* ]] && [ "$(printf %s "$dir" | wc -c)" -le $LAB_DIR_MAX ] ||
        fail "cannot use $dir; set QUORATE_LAB_DIR to a path of at most $LAB_DIR_MAX bytes, without quotes or backslashes"
    [ -z "$(find "$dir" -maxdepth 0 -perm -o+w 2> /dev/null)" ] ||
        fail "every user can write to $dir; set QUORATE_LAB_DIR to a private directory"
    ! state_load && ! state_is_legacy || return 0
    for file in lab.conf "${LAB_FILES[@]}"; do
        [[ ! -e $dir/$file && ! -L $dir/$file ]] ||
            fail "$dir/$file was not created by the lab; move it, or set QUORATE_LAB_DIR to another directory"
    done
}

# Holds a lock until the command exits.
state_lock() {
    exec 8< "$dir"
    flock -n 8 || fail "another command is starting or stopping the lab in $dir"
}

state_delete() {
    local file
    if state_is_legacy; then
        for file in "$dir"/ks[123].data/node.id; do [ ! -f "$file" ] || rm -f "/dev/shm/quorate-$(cat "$file").mark"; done
        rm -rf "$dir"/{psk,wan1.{log,pcap,pid},gm[12].sock*}
    elif ! grep -qsxF "$LAB_HEADER" "$dir/lab.conf"; then
        return 0
    fi
    (cd "$dir" && rm -rf -- "${LAB_FILES[@]}" lab.conf)
}

process_ids() { # NAME
    local path pattern
    # shellcheck disable=SC2001 # Parameter expansion cannot refer to the match before bash 5.2.
    path=$(sed 's/[][\.*^$+?(){}|]/\\&/g' <<< "$dir")
    case $1 in
    relay) pattern="^socat -lf $path/relay\\.log " ;;
    holder) pattern="^tail -qn0 -f $path/lab\\.conf$" ;;
    *) pattern="/(ksd|gm-agent) -c $path/$1\\.conf( --join [^ ]+)?$" ;;
    esac
    pgrep -u $EUID -f "$pattern" 2> /dev/null
}
process_is_running() { process_ids "$1" > /dev/null; }

# process_start NAME COMMAND...: the process gets its own session, so that it outlives the terminal.
process_start() {
    setsid "${@:2}" >> "$dir/$1.log" 2>&1 < /dev/null 8<&- &
    echo $! > "$dir/$1.pid"
    disown
}

# Any remaining thread keeps the files and locks of its process.
process_has_ended() { ! grep -qs '^State:.[^Z]' "/proc/$1"/task/*/status; } # PID

process_stop() { # NAME [SIGNAL]
    local pid
    for pid in $(process_ids "$1"); do
        kill "-${2:-TERM}" "$pid" 2> /dev/null || continue
        netlab_wait 10 process_has_ended "$pid" || kill -KILL "$pid" 2> /dev/null || true
    done
}
