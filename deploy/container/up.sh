# shellcheck shell=bash
# The command "up", which creates, restarts or upgrades a deployment.

# Sets the variables of "up", and rejects invalid values.
read_up_options() {
    local branch
    while [ $# -gt 0 ]; do
        [ "$1" != --no-package ] || { with_package='' && shift && continue; }
        [[ $1 != --*=* ]] || set -- "${1%%=*}" "${1#*=}" "${@:2}"
        case $1 in
        --protect) protect+=("${2:-}") ;;
        --branch) [[ " ${branches[*]} " = *" ${2:-} "* ]] || branches+=("${2:-}") ;;
        --network)
            [[ ${2:-} = @(new|live) && ${network:-$2} = "$2" ]] || die "--network requires either new or live (the WAN is in use)"
            network=$2
            ;;
        --no-package) die "--no-package does not accept a value" ;;
        --peers | --address | --policy | --restore | --image | --wait) printf -v "${1#--}" %s "${2:-}" ;;
        *) die "unknown option $1; see $0 --help" ;;
        esac
        [[ -n ${2:-} && $2 != --* ]] || die "$1 requires a value"
        shift 2
    done
    peers=${peers,,} address=${address,,} image=${image:-$LOCAL_IMAGE}
    [[ $wait =~ ^(0|[1-9][0-9]*)$ ]] || die "--wait requires a number of seconds"
    [[ ${QUORATE_BOOTSTRAP_SECRET:-} =~ ^(.{32,128})?$ ]] || die "QUORATE_BOOTSTRAP_SECRET must have 32 to 128 characters"
    for branch in "${branches[@]}"; do
        is_ipv4 "$branch" || die "--branch requires the IPv4 address of the branch's WAN interface, not \"$branch\""
    done
    [ -z "$policy" ] || [ -f "$policy" ] || die "cannot read $policy"
    [ ! -d "$restore" ] || restore=$(newest_backup "$restore")
    [ -z "$restore" ] || [ -f "$restore" ] || die "cannot read $restore"
    [ -z "$restore" ] || [ -s "$dir/backup.key" ] || die "copy the key of the backup to $dir/backup.key first"
    [[ ${#protect[@]} = 0 || -z $policy$restore ]] || die "--protect cannot be combined with --policy or --restore, which have their own ACL"
    [[ -z $network || -z $policy$restore ]] || die "--network cannot be combined with --policy or --restore, whose groups have their own mode"
    # A host with a ready-made image may be unable to build, and a joining host would only repeat the first host's work.
    [ "$image" = $LOCAL_IMAGE ] || with_package=''
    [[ -z ${QUORATE_BOOTSTRAP_SECRET:-}${QUORATE_JOIN_TOKEN:-} || ${#branches[@]} != 0 ]] || with_package=''
}

# The saved choice lets an interrupted first run continue. After that run, which ends by writing ca.pem, it is only a record.
initial_network() { if [ -e "$dir/ca.pem" ]; then echo "$network"; else setting QUORATE_NETWORK; fi; }
original_network() { [ ! -e "$dir/ca.pem" ] || setting QUORATE_NETWORK; }

# The initial policy never overwrites one that the cluster already has.
seed_policy() { # N
    local groups prefixes mode=encrypt
    prefixes=$(setting QUORATE_PROTECT)
    groups=$(query "$1" '.[].group.name' show groups) || return 1
    if [ -n "$groups" ]; then
        [ -z "$policy" ] || echo "The cluster already has a policy. To change it, run: $0 ksctl policy apply FILE"
    elif [ -n "$policy" ]; then
        (cd "$(dirname "$policy")" && run_ksctl policy apply "./$(basename "$policy")" < /dev/null)
    else
        [ "$(initial_network)" != live ] || mode=receive-only
        run_ksctl group add G1 --protect "${prefixes:-$DEFAULT_PREFIX}" --mode $mode --identity 3333 \
            --address "$(resolve "$(setting KS1_ADVERTISE)")" < /dev/null > /dev/null
    fi
}

check_policy() { # N
    [ ${#protect[@]} = 0 ] || check_acl "$1" "${protect[@]}"
    check_network "$1" "$network" "$(original_network)"
}

# A running cluster is checked before anything is changed. The choices for a new one come before the build, which takes minutes.
plan_policy() {
    local n
    if [ -n "${protect[*]}$network" ] && [ -e "$dir/ca.pem" ] && n=$(running_server 2> /dev/null); then
        check_policy "$n" > /dev/null
    elif [ ! -e "$dir/.env" ] && [ -z "$policy$restore${QUORATE_JOIN_TOKEN:-}" ]; then
        [ ${#protect[@]} != 0 ] ||
            echo "Note: by default, a new cluster encrypts only $DEFAULT_PREFIX. To choose other networks, add --protect PREFIX."
        [ -n "$network" ] || network=$(ask_network 60)
    fi
}

# The package is built once the servers run, so that a failure cannot affect them. The steps are printed in the order of their use.
finish_up() { # N
    local access branch note=''
    access=$(retry 30 print_api_access "$1") || die "cannot create an API token; see: $0 ksctl cluster status"
    if [ -z "$with_package" ]; then
        [ ${#branches[@]} = 0 ] || note="This run did not build the branch package. Use that of your release, or run: $0 package"
    elif ! (package); then
        note="Warning: the key servers are running, but the branch package was NOT built. Correct the error above, and run: $0 package"
    fi
    printf '\nThe cluster is ready.\n'
    for branch in "${branches[@]}"; do print_branch "$1" "$branch"; done
    printf '\nTo print the enrolment command for a new branch, run: ksctl enrol command WAN_ADDRESS\n'
    retry 10 print_next_steps "$1" || die "cannot read the group's mode; see: $0 ksctl cluster status"
    retry 10 print_acl "$1" "$(setting QUORATE_PROTECT)$policy" || die "cannot read the ACL; see: $0 ksctl cluster status"
    print_backup_advice
    echo "$access"
    [ -z "$note" ] || printf '\n%s\n' "$note" >&2
}

up() {
    local peers='' address='' network='' policy='' restore='' image wait=1800 with_package=yes branches=() protect=()
    local chosen='' settings memlock='' n
    image=$(setting QUORATE_IMAGE)
    read_up_options "$@"
    if [ -e "$dir/.env" ]; then
        check_upgrade
        # The checks of a running cluster need jq and "ksctl group acl". If the image has both, they need not wait for the build.
        { docker image inspect "$image" && image_has_jq && protected_pairs "$DEFAULT_PREFIX"; } > /dev/null 2>&1 || prepare_image
        learn_hosts
    fi
    settings=$(plan_settings)
    plan_policy
    [ -n "$memlock" ] || prepare_image
    [ ${#protect[@]} = 0 ] || protected_pairs "${protect[@]}" > /dev/null || exit 1

    mkdir -p "$dir"
    install -d -m 0755 "$dir/timers"
    [ -z "$settings" ] || echo "$settings" > "$dir/.env"
    check_node_keys
    save_setting QUORATE_IMAGE "$image"
    save_setting QUORATE_MEMLOCK "$memlock"
    # If this run is interrupted, the next one must not fall back to the default.
    [ ${#protect[@]} = 0 ] || save_setting QUORATE_PROTECT "$(IFS=, && echo "${protect[*]}")"
    [[ -z $network || -e $dir/ca.pem ]] || save_setting QUORATE_NETWORK "$network"
    cp "$here/servers.yaml" "$dir/compose.yaml"
    install_wrappers
    write_secrets
    [ -z "$restore" ] || restore_cluster
    start_servers
    if ! is_single_host && [ ! -e "$dir/ca.pem" ] && [ -z "$restore${QUORATE_BOOTSTRAP_SECRET:-}${QUORATE_JOIN_TOKEN:-}" ]; then
        # Any host may apply the initial policy, so each needs the choices of an interrupted run too.
        [ -n "$policy" ] || read -ra protect <<< "$(setting QUORATE_PROTECT | tr , ' ')"
        [ -n "$policy" ] || chosen=$(initial_network)
        printf '\nRun this command on the other two hosts:\n'
        network=$chosen print_up_command "QUORATE_BOOTSTRAP_SECRET=$(cat "$dir/bootstrap.secret")"
    fi
    if [ "$wait" = 0 ]; then
        update_timers
        echo "To apply any initial policy and see which traffic the cluster encrypts, run: $0 up" "${protect[@]/#/--protect }" "${branches[@]/#/--branch }"
        print_backup_advice
        return
    fi

    for n in $(local_servers); do wait_ready "$n" "$wait"; done
    n=$(running_server)
    if [ ! -e "$dir/ca.pem" ]; then
        retry "$wait" has_three_voters "$n" || die "the cluster has fewer than three voters; see: $0 ksctl cluster status"
        retry 10 seed_policy "$n" || die "cannot apply the initial policy; correct the error and repeat the command"
    elif [ -n "$policy$network${protect[*]}" ]; then
        retry 10 seed_policy "$n" || die "cannot apply ${policy:-the initial policy}"
    fi
    rm -f "$dir"/ks?/join.token
    update_timers
    check_policy "$n"
    finish_up "$n"
}
