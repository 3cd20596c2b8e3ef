# shellcheck shell=bash
# The options --network and --protect of "quorate up". They select the mode and the ACL of a new cluster's group, and never change an
# existing group. Source it after lib.sh.

readonly DEFAULT_PREFIX=192.168.0.0/16
readonly CHANGE_ACL="To change the ACL, run \"ksctl policy export FILE\", edit the group's \"policy\" list, and run \"ksctl policy apply FILE\"."

# ask_network SECONDS: prints "new" or "live". Without a terminal or an answer, it prints only a warning.
ask_network() {
    local end=$((SECONDS + $1)) answer
    if [[ -t 0 && -t 2 ]]; then
        cat >&2 <<EOF
Does the WAN already carry traffic between your sites?
  live  Yes. Branches send cleartext until you have enrolled every site and turned on encryption.
  new   No. Branches encrypt at once, and cannot reach sites that are not enrolled.
EOF
        while ((SECONDS < end)) && read -r -t $((end - SECONDS)) -p "Type live or new (new after $((end - SECONDS)) s): " answer; do
            case ${answer,,} in new | live) echo "${answer,,}" && return ;; esac
        done
        echo >&2
    fi
    echo "Warning: without --network, branches encrypt at once, so enrolling a site cuts it off from sites that are not enrolled." >&2
    echo "If the WAN is in use, run \"ksctl policy mode receive-only\" before you enrol the first branch." >&2
}

# group_modes N: prints a line "NAME MODE" for each group.
group_modes() { query "$1" '.[].group | "\(.name) \(.config.mode)"' show groups; }

# check_network N NETWORK ORIGINAL: exits if NETWORK matches no group. ORIGINAL is the choice that created the cluster, if known.
# "live" remains valid for a cluster that has completed its rollout, so that the original command can be repeated.
check_network() {
    local modes
    [ -n "$2" ] || return 0
    modes=$(group_modes "$1") || die "cannot read the group's mode to compare it with --network"
    [ -n "$modes" ] || return 0
    if [ "$2" = new ]; then
        grep -q ' encrypt$' <<< "$modes" ||
            die "--network new differs from the existing cluster, which is not in encrypt mode and is unchanged;" \
                "omit --network, and see \"ksctl status\" for the next step"
    elif ! grep -qv ' encrypt$' <<< "$modes"; then
        [ "$3" = live ] ||
            die "--network live differs from the existing cluster, which is in encrypt mode and is unchanged; omit --network." \
                "To turn encryption off, run \"ksctl policy mode passive\" and then \"ksctl policy mode receive-only\""
        echo "Note: --network live has no effect, because the rollout is complete. The cluster stays in encrypt mode."
    fi
}

print_next_steps() { # N
    local modes name mode command
    modes=$(group_modes "$1") || return 1
    while read -r name mode; do
        command="ksctl policy mode"
        [[ $modes != *$'\n'* ]] || command+=" $name"
        case $mode in
        receive-only)
            printf '\n%s\n' "Traffic is NOT ENCRYPTED yet: group $name is in receive-only mode."
            printf '%s\n\n  %s\n' "When every site is enrolled, check \"ksctl status\" and run:" "$command passive"
            ;;
        passive)
            printf '\n%s\n' "Group $name is in passive mode: branches encrypt, but still accept cleartext."
            printf '%s\n\n  %s\n' "When you have tested your applications, check \"ksctl status\" and run:" "$command encrypt"
            ;;
        esac
    done <<< "$modes"
}

# cluster_acls N: prints a line for each group. It has the name and, if --protect can express the group's ACL, the prefixes.
cluster_acls() {
    query "$1" '.[].group | .config.entries as $entries
        | (reduce $entries[].src as $src ([]; . + ([$src] - .))) as $prefixes # in the order of the ACL
        | [$prefixes[] as $src | $prefixes[] | select(contains(":") == ($src | contains(":"))) | [$src, .]] as $pairs
        | all($entries[]; .action == "permit" and [.protocol, .src_port, .dst_port] == [0, 0, 0]) as $plain
        | if $plain and ($entries | map([.src, .dst]) | sort) == ($pairs | sort) then [.name] + $prefixes | join(" ") else .name end' show groups
}

# print_acl N CHOSEN: CHOSEN is empty unless the operator has asked for the initial ACL.
print_acl() {
    local acls name prefixes modes verb detailed=''
    acls=$(cluster_acls "$1") && modes=$(group_modes "$1") || return 1
    echo
    [ -n "$acls" ] || { echo "The cluster has no groups, so it encrypts nothing." && return; }
    while read -r name prefixes; do
        [ -n "$prefixes" ] || { detailed=yes && continue; }
        if grep -qxF "$name receive-only" <<< "$modes"; then verb="will encrypt"; else verb=encrypts; fi
        echo "Group $name $verb traffic within and between: ${prefixes// /, }"
    done <<< "$acls"
    if [ -n "$detailed" ]; then
        echo "The cluster encrypts the traffic that these ACLs permit:"
        ksctl_at "$1" show crypto gdoi ks acl || return 1
    fi
    [[ $modes != *" receive-only"* ]] || echo "A group in receive-only mode still sends cleartext."
    [[ $acls != "G1 $DEFAULT_PREFIX" || -n $2 ]] || echo "This is the default. A new cluster accepts other networks with --protect PREFIX."
    printf '%s\n' "All other traffic crosses the WAN in cleartext." "$CHANGE_ACL"
}

# check_acl N PREFIX...: exits unless the cluster has no group yet, or one with exactly these prefixes.
check_acl() {
    local acls group wanted
    acls=$(cluster_acls "$1") || die "cannot read the ACL to compare it with --protect"
    [ -n "$acls" ] || return 0
    wanted=$(protected_pairs "${@:2}") || exit 1
    while read -ra group; do
        [[ ${#group[@]} = 1 || $(protected_pairs "${group[@]:1}" 2> /dev/null | sort) != "$(sort <<< "$wanted")" ]] || return 0
    done <<< "$acls"
    print_acl "$1" yes >&2
    die "--protect differs from the ACL of the existing cluster, which is unchanged; change it as shown above, or omit --protect"
}

# protected_pairs PREFIX...: prints the ACL entries in a canonical spelling, or explains why the prefixes are invalid.
protected_pairs() { image_ksctl group acl "${@/#/--protect=}"; }
