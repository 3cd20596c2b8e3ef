# shellcheck shell=bash
# The option --network of "quorate up". It selects the mode of a new cluster's group, and never changes that of an existing group.
# Source it after lib.sh.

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
