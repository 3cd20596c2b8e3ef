# shellcheck shell=bash
# Runs ksctl and ksd for the operator, and installs their wrappers on the host.

# mount_point DIRECTORY: a host directory keeps its name in the container, unless it would hide files that the programs need.
mount_point() {
    case ${1%/}/ in
    / | /etc/ | /var/ | /var/lib/ | /@(bin|dev|etc/ssl|host|lib|lib64|proc|sbin|sys|usr|var/lib/quorate)/*) echo "/host${1%/}" ;;
    *) echo "$1" ;;
    esac
}

# host_file ARGUMENT: prints the full path if the argument can name a file outside the current directory.
host_file() {
    local parent
    [[ $1 = @(/|../)* && $1 != @("$SOCKET"|/dev/std*|/dev/null|/dev/fd/*|/proc/*) ]] || return 1
    [ ! -e "$1" ] || { readlink -e "$1"; return; }
    [[ ! $1 =~ ^/[A-Za-z]+= ]] || return 1 # a certificate subject
    parent=$(readlink -e "$(dirname "$1")/") && echo "${parent%/}/$(basename "$1")"
}

# run_tool PROGRAM DOCKER_OPTION... -- ARGUMENT...: uses a temporary container, because a server's own container cannot see the
# operator's files. It mounts the current directory and those of the named files. The rest is read-only, so that a file saved
# elsewhere is an error and not silently lost.
# The host name is part of a policy change's author, so it must be the same on every run.
run_tool() {
    local options=(--entrypoint "$1") arguments=() argument option file directory
    local -A mounts=()
    shift
    while [ "$1" != -- ]; do options+=("$1") && shift; done
    shift
    directory=$(pwd -P)
    mounts[$directory]=$(mount_point "$directory")
    options+=(-w "${mounts[$directory]}")
    for argument; do
        if [[ $argument = --*=* ]]; then option=${argument%%=*}=; else option=''; fi
        if file=$(host_file "${argument#"$option"}"); then
            directory=$(dirname "$file")
            mounts[$directory]=$(mount_point "$directory")
            argument=$option${mounts[$directory]}/${file##*/}
        fi
        arguments+=("$argument")
    done
    for directory in "${!mounts[@]}"; do
        options+=(--mount "type=bind,\"source=${directory//\"/\"\"}\",\"target=${mounts[$directory]//\"/\"\"}\"")
    done
    if [ -t 0 ] && [ -t 1 ]; then options+=(-t); fi
    if [ -t 0 ] && [ -t 2 ]; then options+=(-e KSCTL_INTERACTIVE=1); fi
    # Docker drains standard input, which would end a caller's "while read" loop, so it is attached only if ksctl may read it.
    if [[ -t 0 || " $* " = *" - "* || "$*" = */dev/stdin* ]]; then options+=(-i); fi
    docker run --rm --read-only --network none --user 0 --cap-drop ALL --cap-add DAC_OVERRIDE --log-driver none --no-healthcheck \
        -e "USER=${SUDO_USER:-root}" --hostname "$HOSTNAME" "${options[@]}" "$(setting QUORATE_IMAGE)" "${arguments[@]}"
}

run_ksctl() {
    local n servers='' status=0
    case ${1:-} in -h | --help | -V | --version) run_tool ksctl -- "$@"; return ;; esac
    [[ -z ${QUORATE_SCRIPT:-} || -z ${KSCTL_SERVER:-}${KSCTL_PROFILE:-} ]] ||
        die "this ksctl reaches only the key servers of this host; unset KSCTL_SERVER and KSCTL_PROFILE, or use the package quorate-cli"
    # Each server has its own file, so a reload goes to all of them.
    if [[ $* =~ ^((--)?json )?reload( (--)?json| --yes| --readmit)*$ ]]; then servers=$(local_servers); fi
    [ -n "$servers" ] || servers=$(running_server) || return 1
    for n in $servers; do
        [ "$servers" = "$n" ] || printf 'ks%s: ' "$n" >&2
        run_tool ksctl -v "quorate_ks$n:/var/lib/quorate:ro" -- -s $SOCKET "$@" || status=$?
    done
    return $status
}

# Only the options that need no server run directly. For the others, this names the equivalent command.
run_ksd() {
    case ${1:-} in
    --check | --check=*) # ksd changes to the image's user to read the key.
        run_tool ksd --cap-add SETUID --cap-add SETGID -e KSD_NODE_BACKUP_KEY_FILE=/etc/quorate/backup.key \
            --mount "type=bind,\"source=$dir/backup.key\",target=/etc/quorate/backup.key,readonly" -- "$@"
        ;;
    --version | -V) run_tool ksd -- "$@" ;;
    -t | --test) die "the key servers run in Docker; use: $self compose run --rm ks1|ks2|ks3 -t" ;;
    --recover) die "the key servers run in Docker; use: $self recover 1|2|3" ;;
    --restore | --restore=*) die "the key servers run in Docker; use: $self up --restore BACKUP" ;;
    *) die "the key servers run in Docker, so ksd supports only --check BACKUP and --version here; see: $self --help" ;;
    esac
}

is_wrapper() { grep -qsxF -- "$WRAPPER_MARK" "$1"; }

# Messages and the manual suggest ksctl and ksd, so both must exist on this host. The wrappers run a copy that belongs to root and
# outlasts the clone. A program that is already installed is neither replaced nor hidden.
install_wrappers() {
    local name found
    install -D -m 0755 -t "$dir/bin" "${MODULES[@]/#/"$here"/}" "$here/quorate"
    rm -f "$dir/bin/protect.sh" # installed by 0.7.0
    for name in ksctl ksd; do
        found=$(PATH=$bin_dir:$PATH command -v $name) || found=$bin_dir/$name
        if [ -e "$found" ] && ! is_wrapper "$found"; then
            echo "Note: $found is not connected to these key servers. Use instead: $0 $name"
        elif ! printf '#!/usr/bin/env bash\n%s\nQUORATE_DIR=%q QUORATE_SCRIPT=%q exec %q %s "$@"\n' \
            "$WRAPPER_MARK" "$dir" "$here/quorate" "$dir/bin/quorate" $name | install -D -m 0755 /dev/stdin "$bin_dir/$name"; then
            echo "Note: cannot install $bin_dir/$name. Use instead: $0 $name"
        fi
    done
}
