# shellcheck shell=bash
# Prints the commands that the operator runs next: on other hosts, on branches and against the API.

print_up_command() { # VARIABLE=VALUE [PEERS]
    local options prefix
    options="--peers ${2:-$(hosts)}"
    [ -z "${network:-}" ] || options+=" --network $network"
    for prefix in "${protect[@]}"; do options+=" --protect $prefix"; done
    [ "$(setting QUORATE_IMAGE)" = $LOCAL_IMAGE ] || options+=" --image $(setting QUORATE_IMAGE)"
    [ -z "${policy:-}" ] || options+=" --policy $policy"
    printf '\n  %s deploy/container/quorate up %s\n\n' "$1" "$options"
}

print_api_access() { # N
    local url
    url=https://$(setting "KS$1_ADVERTISE"):$(setting "KS$1_API_PORT")
    write_api_access "$dir" "$1" "$url/v1/health" || return 1
    printf '\n%s\n\n  %s\n' "The web UI is at $url/. To sign in as an administrator, create a token:" "ksctl token create admin --role crypto-officer"
}

default_group() { # N
    local names
    names=$(query "$1" '[.[].group.name] | join(",")' show groups) || return 1
    [[ ,$names, != *,G1,* ]] || names=G1
    [[ -n $names && $names != *,* ]] || die "select a group (configured: ${names:-none}) with: ksctl enrol command GROUP ADDRESS"
    echo "$names"
}

# print_branch N ADDRESS: a token would readmit a removed router, so repeating "up" creates one only for a branch that is still to be added.
print_branch() {
    local group barred enrolment command
    group=$(default_group "$1")
    barred=$(query "$1" '.barred[] | .identity, .address' members barred "$group")
    enrolment=$(query "$1" ".enrolments[] | select(.member == \"$2\")"' | "\(.has_key) \(.token_state)"' enrol list)
    if grep -qxF "$2" <<< "$barred"; then
        printf '\n%s\n' "The branch $2 was removed. To admit it again, run: ksctl enrol command $group $2"
    elif [[ $enrolment = true* ]]; then
        printf '\n%s\n' "The branch $2 is already enrolled. To enrol it again, run: ksctl enrol command $group $2"
    else
        command=$(ksctl_at "$1" enrol command "$group" "$2")
        printf '\nTo add the branch %s, copy the package:\n\n  scp %q %s:\n' "$2" "$(package_path)" "$2"
        printf '\nThen run on the branch, as root:\n\n  apt install ./%s\n  %s\n' $PACKAGE "$command"
        [[ $enrolment != *unused ]] || printf '\n%s\n' "This token replaces the branch's earlier one."
    fi
}

enrol() {
    local n group command
    [[ $# = [12] && " $*" != *" -"* ]] || die "usage: $0 enrol ADDRESS [GROUP]"
    n=$(running_server)
    group=${2:-$(default_group "$n")}
    command=$(ksctl_at "$n" enrol command "$group" "$1")
    printf '\nOn the branch %s, install the quorate-gm-agent package and run:\n\n  %s\n' "$1" "$command"
}
