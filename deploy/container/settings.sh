# shellcheck shell=bash
# The saved settings of a deployment (.env), which say where each key server runs.

setting() { env_lines "$dir/.env" | sed -n "s/^$1=//p"; }
local_servers() { setting COMPOSE_PROFILES | tr -d ks | tr , ' '; }
is_single_host() { [ "$(local_servers)" = "1 2 3" ]; }
hosts() { echo "$(setting KS1_CLUSTER_HOST),$(setting KS2_CLUSTER_HOST),$(setting KS3_CLUSTER_HOST)"; }
cluster_endpoint() { echo "$(setting "KS$1_CLUSTER_HOST"):$(setting "KS$1_CLUSTER_PORT")"; } # N
resolve() { getent ahostsv4 "$1" | awk 'NR == 1 { print $1 }' || true; }
is_ipv4() { [[ $1 =~ ^[0-9]+(\.[0-9]+){3}$ ]] && [ "$(resolve "$1")" = "$1" ]; }

save_setting() { # NAME VALUE
    sed -i -e "\$a $1=$2" -e "/^$1=/d" "$dir/.env"
}

check_host() {
    [[ $1 =~ ^[a-z0-9-]+(\.[a-z0-9-]+)+$ ]] || die "\"$1\" is not an IPv4 address or a fully qualified DNS name"
    case $(resolve "$1") in
    "") die "cannot resolve $1" ;;
    127.* | 0.*) die "branches cannot reach $1 ($(resolve "$1")); use another address or correct /etc/hosts" ;;
    esac
}

server_settings() { # N ADVERTISE CLUSTER_HOST PORT_OFFSET
    printf "KS$1_%s\n" "ADVERTISE=$2" "PORT=$((848 + $4))" "CLUSTER_HOST=$3" "CLUSTER_PORT=$((8481 + 2 * $4))" "API_PORT=$((8443 + $4))"
}

single_host_settings() {
    local n
    # A routing table lookup for a documentation address; no packet is sent.
    [ -n "$address" ] || address=$(ip -4 route get 192.0.2.1 2> /dev/null | sed -n 's/.* src \([^ ]*\).*/\1/p') || true
    [ -n "$address" ] || die "this host has no default route; give the address that branches reach with --address"
    check_host "$address"
    echo "COMPOSE_PROFILES=ks1,ks2,ks3"
    echo "QUORATE_PEERS=127.0.0.1:8481,127.0.0.1:8483,127.0.0.1:8485"
    for n in 1 2 3; do server_settings $n "$address" 127.0.0.1 $((n - 1)); done
}

three_host_settings() {
    local list host n=0 own=()
    IFS=, read -ra list <<< "$peers"
    [ "${#list[@]} $(printf '%s\n' "${list[@]}" | sort -u | wc -l)" = "3 3" ] || die "--peers requires three different hosts"
    for host in "${list[@]}"; do
        n=$((n + 1))
        check_host "$host"
        server_settings $n "$host" "$host" 0
        if [[ $host = "$address" || (-z $address && -n $(ip -o address show to "$(resolve "$host")")) ]]; then own+=("$n"); fi
    done
    [ ${#own[@]} = 1 ] || die "exactly one of $peers must be this host; select it with --address"
    echo "COMPOSE_PROFILES=ks${own[0]}"
    echo "QUORATE_PEERS=$peers"
}

# A server that was replaced at a new address is missing from the other hosts' settings. This finds it in the cluster by its name,
# or as the only server that the settings lack.
learn_hosts() {
    local n list missing=() unknown found
    ! is_single_host && list=$(nodes "$(local_servers)" 2> /dev/null) || return 0
    unknown=$(awk -v known=",$(hosts)," 'sub(/:8481$/, "", $2) && !index(known, "," $2 ",") { print $2, $4 }' <<< "$list")
    for n in 1 2 3; do [[ $n = "$(local_servers)" || $list = *" $(cluster_endpoint $n) "* ]] || missing+=("$n"); done
    for n in "${missing[@]}"; do
        found=$(grep " ks$n$" <<< "$unknown") || [ "${#missing[@]} $(wc -l <<< "$list")" != "1 3" ] || found=$unknown
        [[ -n $found && $found != *$'\n'* ]] || continue
        echo "Note: ks$n now runs on ${found%% *}."
        save_setting "KS${n}_ADVERTISE" "${found%% *}"
        save_setting "KS${n}_CLUSTER_HOST" "${found%% *}"
        save_setting QUORATE_PEERS "$(hosts)"
    done
}

# Saved settings are kept. Options that contradict them are an error.
plan_settings() {
    local n
    if [ -e "$dir/.env" ]; then
        n=$(local_servers)
        [ -z "$peers" ] || ! is_single_host || die "all three key servers run on this host; to spread them, run: $0 move HOST2 HOST3"
        [[ (-z $peers || $peers = "$(hosts)") && (-z $address || $address = "$(setting "KS${n%% *}_ADVERTISE")") ]] ||
            die "--peers or --address differs from $dir/.env; edit that file, or start over with: $0 destroy --yes"
        return
    fi
    printf '%s\n' COMPOSE_PROJECT_NAME=quorate QUORATE_BACKUP_KEEP=$BACKUP_KEEP_DEFAULT
    if [ -n "$peers" ]; then three_host_settings; else single_host_settings; fi
}
