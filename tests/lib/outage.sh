# shellcheck shell=bash
# outage.sh - three key servers with the timers of deploy/config/ksd.conf fail just before a renewal, and the sites must keep forwarding.
# It is shared by tests/e2e/keys/outage.sh and tests/vm/guest/outage.sh. The virtual machine has no jq.
#
# The caller defines:
#   SHIPPED_CONF        the path of the example ksd.conf
#   SITES               the sites' numbers. Site 1 pings the others, and the agents of sites 1 and 2 are restarted.
#   RENEWALS            the number of TEK renewals before the failure
#   MARGIN_S            how long before the stated time traffic must still flow
#   HEALTHY_S           how soon after a skip status must be healthy
#   SID_BITS            tek.sid_bits, if it has AES-GCM cases
#   ELECTION_MS         cluster.election_ms, which also sets the rate of heartbeats
#   backend_keeps_keys  checks that the data path will hold each key until it expires
#   clock_now           prints the seconds on the programs' clock
#   clock_skip SECONDS  lets time pass, during which the programs need not run
#   clock_run SECONDS   lets a short time pass under traffic

BEFORE_RENEWAL_S=30
SWITCH_BEFORE_EXPIRY_S=28
RESET_S=150            # Servers that have lost power replace the keys in several steps, which must not be skipped.
SID_SEARCH_S=30        # With AES-GCM, xfrm needs a random number of attempts for each new SA, which are slow under emulation.
ACTIVATION_S_MAX=64800 # With a longer reserve, no TEK is waiting just before a renewal.

# step TEXT COMMAND...: a check that also returns its result, so that a case ends at its first failure.
step() {
    local before=${failed:?}
    check "$case_name: $1" "${@:2}"
    [ "$failed" = "$before" ]
}

# least FIELD JSON: sets "value" to the smallest positive number that a field of this name has. Fails if there is none.
least() {
    local rest=$2
    value=
    while [[ $rest =~ \"$1\":\ ([1-9][0-9]*)(.*) ]]; do
        rest=${BASH_REMATCH[2]}
        [[ -n $value && $value -le ${BASH_REMATCH[1]} ]] || value=${BASH_REMATCH[1]}
    done
    [ -n "$value" ]
}
ask_agent() { "$NETLAB_BIN/gm-agent" -s "$runtime/gm$1.sock" json "${@:2}"; }
agent_json() { ask_agent "$1" show crypto gdoi; }
agent_stops_in() { least traffic_stops_in_s "$(ask_agent 2 status)"; }
agent_has() { [[ $(agent_json "$1") =~ $2 ]]; }  # SITE REGEX
agent_value() { least "$2" "$(agent_json "$1")"; } # SITE FIELD
health_value() { least "$1" "$(netlab_api 1 /v1/health)"; }
health_has() { [[ $(netlab_api 1 /v1/health) =~ $1 ]]; }
is_healthy() { health_has "^..  \"state\": \"healthy\".*\"failures_tolerated\": 1.*\"healthy\": ${#SITES[@]},"; }

reaches() { netlab_in h1 ping -n -q -c 1 -W 1 "192.168.$((12 + $1)).10" > /dev/null; }
sites_talk() {
    local site limit_s=5
    [ "$cipher" != gcm ] || limit_s=$SID_SEARCH_S
    for site in "${SITES[@]:1}"; do netlab_wait $limit_s reaches "$site" || { echo "# site $site does not answer"; return 1; }; done
}
traffic_start() {
    : > "$NETLAB_DIR/traffic.log"
    netlab_start traffic h1 ping -n -i 0.2 -c 5000 192.168.14.10
    traffic_lasts 1
}
has_replies() { [ "$(grep -c 'bytes from' "$NETLAB_DIR/traffic.log")" -ge "$1" ]; }
traffic_lasts() { netlab_wait $((2 * $1 + 10)) has_replies $(($(grep -c 'bytes from' "$NETLAB_DIR/traffic.log") + 5 * $1)); } # SECONDS
lost_nothing() { traffic_lasts 1 && netlab_stop traffic INT && each_answered "$NETLAB_DIR/traffic.log" 6; }

server_conf() { # N GROUP_SETTINGS
    local address
    address=$(netlab_ks_net "$1").2
    mkdir "$NETLAB_DIR/ks$1.data"
    (umask 077 && : > "$NETLAB_DIR/ksd$1.conf")
    cat > "$NETLAB_DIR/ksd$1.conf" <<CONF
node = { listen = "$address"; data_dir = "$NETLAB_DIR/ks$1.data"; node_key_file = "$NETLAB_DIR/ks$1.key"; };
cluster = { listen = "$address"; election_ms = $ELECTION_MS;
            peers = [ "10.1.11.2", "10.1.12.2", "10.1.21.2" ]; bootstrap_secret_file = "$NETLAB_DIR/psk"; };
signing = { algorithm = "ecdsa256"; };
psk = ( { peer = "10.1.0.0/16"; secret_file = "$NETLAB_DIR/psk"; } );
groups = ( {
    name = "G1"; identity = 3333; server_address = "10.1.11.2";
    policy = ( { src = "192.168.0.0/16"; dst = "192.168.0.0/16"; } );
$2
} );
CONF
}
group_settings() {
    local edits=''
    case $cipher in
    gcm) edits="s/aes256-sha256/aes256-gcm16/; s/reserve_s =/sid_bits = $SID_BITS; &/;" ;;
    replay) echo 'replay = { window_ms = 5000; };' ;;
    esac
    [ "$hours" = 12 ] || edits+="s/reserve_s = [0-9]*/reserve_s = $reserve_s/
        /tek =/ s/lifetime_s = [0-9]*/lifetime_s = $((2 * reserve_s))/; /kek =/ s/lifetime_s = [0-9]*/lifetime_s = $((4 * reserve_s))/"
    sed -E "/^ *(kek|tek|rekey) = /!d; $edits" "$SHIPPED_CONF"
}
start_servers() {
    local n boot=()
    if [ "$failure" = power ]; then # Every start follows a reboot.
        cat /proc/sys/kernel/random/uuid > "$NETLAB_DIR/boot_id"
        for n in "$NETLAB_DIR"/*.data/node.id; do [ ! -e "$n" ] || rm -f "/dev/shm/quorate-$(< "$n").mark"; done
        # shellcheck disable=SC2016 # netlab_start unshares the mount namespace.
        boot=(sh -c 'mount --bind "$0" /proc/sys/kernel/random/boot_id && exec "$@"' "$NETLAB_DIR/boot_id")
    fi
    for n in 1 2 3; do
        [ -e "$NETLAB_DIR/ksd$n.pid" ] || netlab_start ksd$n ks$n "${boot[@]}" "$NETLAB_BIN/ksd" -c "$NETLAB_DIR/ksd$n.conf"
    done
}
start_network() {
    local n
    netlab_up "${#SITES[@]}" 3
    netlab_in wan nft 'add table ip wan; add chain ip wan forward { type filter hook forward priority 0; }
        add rule ip wan forward ip saddr 192.168.0.0/16 ip protocol != 50 drop' || return # A reply now proves encryption.
    netlab_psk > /dev/null
    for n in 1 2 3; do server_conf $n "$(group_settings)"; done
    start_servers
    netlab_wait 60 health_has "\"failures_tolerated\": 1.*\"reserve_s\": $reserve_s," || return
    for n in "${SITES[@]}"; do
        netlab_gm_conf "$n" 10.1.11.2 10.1.12.2 10.1.21.2
        edit_agents "/^status_socket/ s|$NETLAB_DIR|$runtime|" "$n"
        netlab_start_gm "$n"
    done
    netlab_wait 60 is_healthy && sites_talk
}

# The failures. "connected" lists the sites that can reach a quorum.
cut_branch() { # add|del
    local n
    for n in 1 2 3; do
        printf "rule $1 from %s to %s blackhole\n" 10.1.14.2 "$(netlab_ks_net $n).2"{,} 10.1.14.2
    done | netlab_in wan ip -batch -
}
is_minority() { if [ "$cipher" = gcm ]; then health_has '"quorum": false'; else health_has 'serving committed keys'; fi; }
begin_failure() {
    local n
    connected=()
    case $failure in
    servers | power) for n in 1 2 3; do netlab_stop ksd$n KILL 2> /dev/null; done ;;
    quorum) for n in 2 3; do netlab_stop ksd$n KILL 2> /dev/null; done && netlab_wait 20 is_minority ;;
    branch) connected=(1 "${SITES[@]:2}") && cut_branch add ;;
    *) false ;;
    esac
}
end_failure() {
    connected=("${SITES[@]}")
    if [ "$failure" = branch ]; then cut_branch del; else start_servers; fi
}

# Succeeds once no renewal is due and the connected sites have the newest keys. Sets the seconds until the next renewal of a TEK and of any key.
keys_delivered() {
    local json kek tek site
    # A skip can cause an election, and a further skip would turn that into hours without a quorum.
    [[ $(netlab_api 1 /readyz) == *'"voting": true'* ]] || return
    json=$(netlab_api 1 /v1/groups/G1/policy)
    [[ $json != *'"renewal_in_s": 0'* ]] && least renewal_in_s "$json" && renewal_s=$value || return
    [[ $json =~ \"spi\":\ \"0x([0-9A-F]{32})\" ]] && kek=${BASH_REMATCH[1]} || return
    [[ $json =~ .*\"spi\":\ \"(0x[0-9A-F]{8})\"(.*) ]] && tek=${BASH_REMATCH[1]} || return
    least renewal_in_s "${BASH_REMATCH[2]}" && tek_renewal_s=$value || return
    for site in "${connected[@]}"; do agent_has "$site" "${kek,,}.*$tek" || return; done
}
# Without a quorum, AES-CBC members fetch each further key from the remaining server. Sets the seconds until the next of them does.
keys_fetched() {
    local site json=''
    for site in "${SITES[@]}"; do json+=$(agent_json "$site") || return; done
    [[ ! $json =~ \"registering\":\ true|\"reregisters_in_s\":\ 0 ]] && least reregisters_in_s "$json" && renewal_s=$value
}
# advance_to TIME: stops whenever keys must be distributed, and at least three times per reserve. The sites must talk at every stop.
advance_to() {
    local left_s
    while left_s=$(($1 - $(clock_now))) && ((left_s > 0)); do
        renewal_s=$left_s
        if [ "${#connected[@]}" != 0 ]; then
            netlab_wait 40 keys_delivered || { echo "# a renewal was not delivered"; return 1; }
        elif [[ $failure = quorum && $cipher != gcm ]] && ((left_s > 300)); then
            netlab_wait 40 keys_fetched || { echo "# a site cannot register"; return 1; }
        fi
        left_s=$(($1 - $(clock_now)))
        ((left_s <= renewal_s)) || left_s=$((renewal_s + 1))
        clock_skip $((left_s < reserve_s / 3 ? left_s : reserve_s / 3))
        sites_talk || { echo "# $(($1 - $(clock_now))) s were left"; return 1; }
    done
}
advance_to_renewal() { netlab_wait 40 keys_delivered && advance_to $(($(clock_now) + tek_renewal_s + $1)); } # OFFSET_S
run_normally() {
    local n
    for ((n = 0; n < RENEWALS; n++)); do advance_to_renewal 2 || return; done
    for n in "${SITES[@]}"; do agent_has "$n" '"registrations": 1,' || return; done
    # A long skip makes reports overdue, and the servers then state the time of unreachable members.
    advance_to_renewal -$((BEFORE_RENEWAL_S + 2 * HEALTHY_S)) && netlab_wait "$HEALTHY_S" is_healthy || return
    advance_to_renewal -$BEFORE_RENEWAL_S && backend_keeps_keys
}

restart_agents() { # STOPPED KILLED
    netlab_stop "gm$1" && netlab_start_gm "$1"
    netlab_stop "gm$2" KILL 2> /dev/null && netlab_start_gm "$2"
    netlab_wait 20 agent_has 1 '"sends": true' && netlab_wait 20 agent_has 2 '"sends": true' && sites_talk && netlab_wait 5 backend_keeps_keys
}
# An agent does not answer while it prepares its new SA. A skip at that moment would expire the key that its kernel still sends with.
have_switched() {
    local site json
    for site in 1 2; do
        json=$(agent_json $site) && [[ $json == *'"sends": true'* ]] || return
        ! least sends_in_s "$json" || ((value >= 300)) || return
    done
}
# pass_switch: under the running ping, the sites change to the waiting key, and the previous key expires if that is due within minutes.
pass_switch() {
    local json
    if least sends_in_s "$(agent_json 1; agent_json 2)" && ((value < 300)); then
        clock_run $((value - 2))
        traffic_lasts 4 || return
    fi
    netlab_wait $SID_SEARCH_S have_switched || return
    json=$(agent_json 2)
    least remaining_s "${json#*\"teks\"}" || return
    ((value > 300)) || clock_run $((value + 2))
}
switches_without_loss() {
    agent_value 2 sends_in_s && ((value < 300)) && advance_to $(($(clock_now) + value - 10)) && traffic_start && pass_switch && lost_nothing
}
returns_without_loss() {
    traffic_start && end_failure || return
    # A branch that has missed a rekey gets the key when it registers again.
    if [ "$failure" = branch ] && agent_value 2 reregisters_in_s && ((value < 300)); then clock_run $((value - 2)); fi
    [ "$failure" != power ] || traffic_lasts $RESET_S || return
    netlab_wait 120 keys_delivered && pass_switch && lost_nothing
}

# Sets stops_at from the party that knows it: the remaining server, or else the agent of site 2.
read_stated_time() {
    if [ "$failure" = quorum ]; then health_value traffic_stops_in_s; else agent_stops_in; fi || return
    stops_at=$(($(clock_now) + value))
    # The other sites switch to a key that a cut-off branch lacks shortly before its own expires.
    [ "$failure" != branch ] || stops_at=$((stops_at - SWITCH_BEFORE_EXPIRY_S))
}
# An agent's time is that of its own keys, which the servers predicted before they failed.
agrees_with_servers() { # TIME
    agent_stops_in || return
    value=$(($(clock_now) + value - $1))
    echo "# the difference is $value s"
    ((${value#-} <= MARGIN_S))
}
is_unreachable() { ! reaches 2; }
has_stopped() { clock_run $((stops_at + 4 - $(clock_now))) && netlab_wait 1 is_unreachable; }

survives_outage() {
    local began predicted
    step "every key arrives by rekey, until just before a renewal" run_normally &&
        step "the servers state when traffic would stop" health_value traffic_stops_in_s || return
    began=$(clock_now)
    predicted=$((began + value))
    step "that is the worst case, just over the reserve" test $((value >= reserve_s && value < reserve_s + 300)) = 1 &&
        step "the failure begins" begin_failure &&
        step "the agent states the same time" agrees_with_servers $predicted &&
        step "one agent is restarted and one is killed" restart_agents 1 2 || return
    ((reserve_s > ACTIVATION_S_MAX)) || step "they switch to the waiting key without loss" switches_without_loss || return
    step "the sites talk for half of the reserve" advance_to $((began + reserve_s / 2)) &&
        step "the agents are killed and restarted the other way round" restart_agents 2 1 &&
        step "the sites talk for $hours hours" advance_to $((began + reserve_s)) &&
        step "the failure ends, and no packet is lost" returns_without_loss &&
        step "status is healthy" netlab_wait 90 is_healthy
}
stops_when_stated() {
    step "the failure begins again" begin_failure &&
        step "status says when traffic stops" read_stated_time &&
        step "the sites talk until $MARGIN_S s before that time" advance_to $((stops_at - MARGIN_S)) &&
        step "traffic stops at that time" has_stopped
}
survives_until_stated() { survives_outage && stops_when_stated; }

# outage_case CIPHER:FAILURE:HOURS [SCENARIO], where CIPHER is cbc, gcm or replay, and FAILURE is one of:
#   servers  all key servers are killed
#   power    the same, and their hosts reboot
#   quorum   two key servers are killed
#   branch   site 2 cannot reach any key server
# Each case has a new network in its own directory. Its logs are moved to NETLAB_DIR.
outage_case() {
    local case_name=$1 logs=$NETLAB_DIR connected=("${SITES[@]}") cipher failure hours reserve_s stops_at value renewal_s tek_renewal_s log
    IFS=: read -r cipher failure hours <<< "$1"
    reserve_s=$((hours * 3600))
    local NETLAB_DIR=$logs/${1//:/-}${2:+-$2} runtime
    runtime=$(mktemp -d -p /dev/shm) # Agents hand over keys only on a file system in memory.
    if ! { step "the network is healthy" start_network && "${2:-survives_until_stated}"; }; then
        netlab_ksctl 1 status
        agent_json 1 | tr -d ' \n' && echo
        agent_json 2 | tr -d ' \n' && echo
    fi
    netlab_down
    rm -rf "$runtime" "$NETLAB_DIR"/ks?.data # Eight cases would fill the memory of the virtual machine.
    for log in "$NETLAB_DIR"/*.log; do mv "$log" "$NETLAB_DIR-${log##*/}"; done
}
