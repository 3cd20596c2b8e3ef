# shellcheck shell=bash
# enrolled.sh - gives test agents the settings that enrolment writes, and stops them as their systemd unit does.
# It replaces netlab_gm_conf and netlab_stop of deploy/netlab.sh. Before sourcing it, set AGENT_UNIT to the path of gm-agent.service, and
# define enrolled_template, which prints the output of enrol_once.sh.
#
# A test that needs something else says so, and why:
#   AGENT_SETTINGS=handwritten   the file of deploy/netlab.sh and SIGTERM, for a whole script or for one call
#   use_backend BACKEND N...     another backend
#   netlab_stop NAME OPEN        also runs "gm-agent open --revert-forwarding", which empties the kernel for a clean start or a reboot
#   without_path_probes N...     no routine probes, for exact counts of ESP or for the conditions that replace them
#   forget_keys NAME             no handover from the stopped agent, as after a reboot or an older release

# A unit that runs a command when it stops needs more than a signal here.
AGENT_STOP_SIGNAL=$(awk -F =SIG 'BEGIN { signal = "TERM" } $1 == "KillSignal" { signal = $2 } /^ExecStop/ { exit 1 } END { print signal }' "$AGENT_UNIT") ||
    { echo "NOT OK - tests/lib/enrolled.sh cannot stop agents as $AGENT_UNIT does"; exit 1; }
export AGENT_STOP_SIGNAL

eval "handwritten_$(declare -f netlab_gm_conf)"
eval "signal_$(declare -f netlab_stop)"

# enrolled_conf NAME GROUP SERVERS LOCAL [DATAPATH]: writes NAME.conf. The arguments replace only the values that describe a site:
# the group's name and identity, the list of servers, the local address, and the backend and interfaces.
enrolled_conf() {
    local text value='"[^"]*";'
    text=$(enrolled_template) || { echo "NOT OK - cannot enrol a router to learn its settings"; exit 1; }
    replace_enrolled 'name = "G1"; identity = 3333;' "$2"
    replace_enrolled '"10.1.11.2"' "$3"
    replace_enrolled "address = $value" "$4"
    replace_enrolled "psk_file = $value" "psk_file = \"$NETLAB_DIR/psk\";"
    replace_enrolled "status_socket = $value" "status_socket = \"$NETLAB_DIR/$1.sock\";"
    # The site address names the template's LAN. Without the setting, an agent makes the same choice at run time.
    [[ ! $text =~ \ site_address\ =[^\;]*\; ]] || text=${text/"${BASH_REMATCH[0]}"/}
    [ $# = 4 ] || replace_enrolled "backend = $value wan = $value lan = [^;]*;" "$5"
    echo "$text" > "$NETLAB_DIR/$1.conf"
    chmod 600 "$NETLAB_DIR/$1.conf"
}
replace_enrolled() { # REGEX REPLACEMENT: edits the caller's "text".
    [[ $text =~ $1 ]] || { echo "NOT OK - enrolment no longer writes $1"; exit 1; }
    text=${text/"${BASH_REMATCH[0]}"/"$2"}
}

netlab_gm_conf() { # N SERVER...
    local servers
    [ "${AGENT_SETTINGS:-}" != handwritten ] || { handwritten_netlab_gm_conf "$@"; return; }
    printf -v servers '"%s", ' "${@:2}"
    enrolled_conf "gm$1" 'name = "G1"; identity = 3333;' "${servers%, }" "address = \"10.1.$((12 + $1)).2\";"
}

stop_and_open() { # NAME
    local pid namespace command
    { read -r pid < "$NETLAB_DIR/$1.pid" && mapfile -d '' command < "/proc/$pid/cmdline"; } 2> /dev/null
    namespace=$(ip netns identify "${pid:-0}" 2> /dev/null)
    signal_netlab_stop "$1" TERM
    [ -z "$namespace" ] || ip netns exec "$namespace" "${command[@]}" open --revert-forwarding >> "$NETLAB_DIR/$1.log" 2>&1
}

netlab_stop() { # NAME [SIGNAL]
    local signal=TERM pid program
    [ "${2:-}" != OPEN ] || { stop_and_open "$1"; return; }
    if [ "${AGENT_SETTINGS:-}" != handwritten ] && { read -r pid < "$NETLAB_DIR/$1.pid" && read -r program < "/proc/$pid/comm"; } 2> /dev/null; then
        # Under a loader or an emulator, only the name in the lab identifies an agent.
        [[ $program != gm-agent* && ! $1 =~ ^gm[0-9]+$ ]] || signal=$AGENT_STOP_SIGNAL
    fi
    signal_netlab_stop "$1" "${2:-$signal}"
}

edit_agents() { # SED_SCRIPT N...
    local n
    for n in "${@:2}"; do sed -i "$1" "$NETLAB_DIR/gm$n.conf"; done
}
use_backend() { edit_agents "s/backend = \"[a-z]*\"/backend = \"$1\"/" "${@:2}"; }
without_path_probes() { edit_agents 's/^datapath = {/& path_probes = "off";/' "$@"; }
forget_keys() { rm -f "$NETLAB_DIR/$1.sock.keys"; }
