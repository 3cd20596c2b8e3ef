# shellcheck shell=sh
# upgrade-check.sh - finds the decisions that an upgrade from 0.7.0 needs, and prints the commands that record them.
# It is part of preinst, the RPM's %pre and the tarball. The new agent is not unpacked yet, so it asks the installed one,
# mostly by running "gm-agent -t" on edited copies of the configuration. It uses ip, nft and iptables only if they are installed.

# The unit may have its own network namespace, whose interfaces appear only in a newly mounted sysfs.
on_router() {
    [ -n "$netns" ] || { "$@"; return; }
    nsenter --net="$netns" unshare --mount sh -c 'mount -t sysfs sysfs /sys && exec "$@"' sh "$@"
}
find_netns() { # FILE
    [ -d /run/systemd/system ] || return 0
    unit=$(echo "${1##*/}" | sed 's/^gm-agent-/gm-agent@/; s/conf$/service/')
    pid=$(systemctl show --property=MainPID --value "$unit")
    if [ "${pid:-0}" != 0 ]; then path=/proc/$pid/ns/net; else path=$(systemctl show --property=NetworkNamespacePath --value "$unit"); fi
    [ ! -e "$path" ] || [ "$(stat -Lc %i "$path")" = "$(stat -Lc %i /proc/self/ns/net)" ] || echo "$path"
}
agent() { on_router "$program" -c "$file" "$@" 2>&1; }

# Prints a file with line numbers and without comments.
numbered() { tr -d '\000\r' < "$1" | grep -an '' | sed -zE 's,("([^"\\]|\\.)*")|(#|//)[^\n]*|/\*([^*]|\*+[^*/])*\*+/,\1,g'; }
flattened() { numbered "$1" | cut -d : -f 2- | tr '\n' ' '; }
VALUE='\s*[=:]\s*([[(][^])]*[])]|"[^"]*"|\w+)'
raw_value() { flattened "${2:-$file}" | sed -nE "s/.*[{;,[:space:]]$1$VALUE.*/\1/p"; } # SETTING [FILE]
values() { raw_value "$@" | grep -o '"[^"]*"' | tr -d '"'; }
is_in() { echo "$2" | grep -qxF -- "$1"; } # WORD LINES
as_list() { echo "[ $(echo "$1" | grep -o '\S*' | sed 's/.*/"&"/' | paste -sd ,) ]"; } # WORDS
is_confirmed() { grep -q "# upgrade: $1 checked" "$file"; }

# The printed commands add no lines, so their line numbers stay valid in any order.
print_edit() { # LINE_REGEX SED_COMMAND
    printf "    sed -i '%s%s' %s\n" "$(numbered "$file" | grep -m 1 -E "$1" | cut -d : -f 1)" "$2" "$(readlink -f "$file")"
}
print_set() { print_edit '\<wan\s*[=:]' "s|\\<wan\\s*[=:]|$1 = $2; &|"; }
print_append() { # SETTING VALUE: the first entry keeps its place, because the first uplink is special.
    last=\"$(values "$1" | tail -n 1)\"
    case $(raw_value "$1") in
    \"*) print_edit "$last" "{s|\\([=:]\\s*\\)$last|\\1[ $last ]|; s|$last|&, \"$2\"|}" ;;
    *) print_edit "$last" "s|$last|&, \"$2\"|" ;;
    esac
}
print_confirm() { echo "    echo '# upgrade: $1 checked' >> $file"; }

# trial LANS [SED_COMMAND]: checks a copy with other LANs. Its name selects the instance's state file, which has the ACL.
trial() {
    flattened "$file" | sed -E "s/\<lan$VALUE/lan = $(as_list "$1")/; ${2:-}" > "$work/${file##*/}"
    on_router "$program" -t -c "$work/${file##*/}" 2> /dev/null
}

# Prints "NETWORK on INTERFACE" for each network that 0.7.0 treats as local and the ACL protects, and loopback addresses alone.
# "gm-agent -t" lists only a few, so each trial denies those that it has listed. Fails if the deny entries run out.
list_protected() {
    denies=''
    [ -n "$(raw_value deny)" ] || no_denies='s/\<wan\s*[=:]/deny = ( ); &/'
    for _ in $(seq 16); do
        found=$(trial no-such-lan "${no_denies:-}; s|\<deny\s*[=:]\s*\(|& $denies|; s/,\s*\)/)/g") || break
        found=$(echo "$found" | sed -nE 's/^(In the|Partly in) ACL: //p' | sed 's/, /\n/g')
        echo "$found" | sed 's/ and [0-9]* more$//'
        echo "$found" | grep -q ' more$' || return 0
        denies=$denies$(echo "$found" | awk '{ printf "{ src = \"%s\"; dst = \"%s\"; },", $1, $1 ~ /:/ ? "::/0" : "0.0.0.0/0" }')
    done
    return 1
}

# This mirrors topology_is_local of the new agent. In sysfs, only veth, tap and dummy ports have no type, device or parent.
# shellcheck disable=SC2016 # The inner shell expands the names.
stays_local() { # INTERFACE
    if echo "$1" | grep -Eqx 'docker.*|br-.{8}[0-9a-f]+|podman.*|cni.*|virbr.*|lx[cd]br.*|incusbr.*'; then
        ! echo "$report" | grep -qF "through $1, which leads to other routers" && on_router sh -c 'cd "/sys/class/net/$1/brif" || exit
            for port in *; do
                ! grep -qs ^DEVTYPE= "/sys/class/net/$port/uevent" && ! ls "/sys/class/net/$port/" | grep -Eqx "device|lower_.*" || exit
            done' sh "$1" 2> /dev/null
    else # A macvlan follows its parent. A VLAN has a type.
        ! on_router grep -qs ^DEVTYPE= "/sys/class/net/$1/uevent" && on_router ls "/sys/class/net/$1/" | sed -n 's/^lower_//p' | grep -qxF "$lans"
    fi
}

check_interfaces() {
    if ! protected=$(list_protected) && ! is_confirmed interfaces; then
        echo "This router has too many networks to check. Add every interface with protected hosts to datapath.lan, then run:"
        print_confirm interfaces
    fi
    unlisted=''
    for name in $(echo "$protected" | awk '$3 != "" && !seen[$3]++ { print $3 }'); do
        if is_in "$name" "$listed" || stays_local "$name"; then continue; fi
        unlisted="$unlisted $name"
        echo "The ACL protects $(echo "$protected" | awk -v name="$name" '$3 == name' | head -n 1), which is not listed and would be blocked."
        echo "  If $name is a LAN:" && print_append lan "$name"
        echo "  If $name is an uplink, where the ACL then also applies to SSH:" && print_append wan "$name"
    done
}

site_addresses() { sed -n 's/^Site address: \([^ ]*\) on .*/\1/p'; }
# An instance other than gdoi0 already prefers a LAN to a loopback, so a trial with another device predicts the new choice.
check_site_address() {
    next=$(trial "$lans $unlisted" "s/\<tun$VALUE\s*[;,]?//; s/\<wan\s*[=:]/tun = \"gdoi63\"; &/" | site_addresses)
    current=$(echo "$report" | site_addresses)
    # A branch that began with 0.6.0 or older sends IPv4 from its first LAN, and prefers a transit link to a loopback.
    if echo "$report" | grep -q ' for path probes\.' && first=$(echo "$protected" | awk '$1 !~ /:/ { print $3 }' | grep -m 1 -xF "$lans"); then
        current=$(trial "$first" | site_addresses | grep -v :; echo "$current" | grep :)
        if echo "$protected" | grep -q "/3[01] on $first$" && echo "$protected" | grep -q '/32$'; then next=$(echo "$next" | grep :); fi
    fi
    # Without the setting, a default route through a LAN could be mistaken for swapped interface names.
    if on_router cat /proc/net/route | awk '$2 $8 == "0000000000000000" { print $1 }' | grep -qxF "$lans"; then next=''; fi
    if values site_address | grep -q :; then current=$(echo "$current" | grep -v :); fi
    if values site_address | grep -qv :; then current=$(echo "$current" | grep :); fi
    lost=$(echo "$current" | grep . | grep -vxF "$next") || return 0
    echo "The site address could change, and other sites may have no route to the new one. To keep it:"
    if [ -n "$(values site_address)" ]; then print_append site_address "$lost"; else print_set site_address "$(as_list "$lost")"; fi
}

# Prints both addresses of each established TCP connection with this port. /proc has them as little-endian 32-bit words.
sessions() { # HEX_PORT
    on_router cat /proc/net/tcp /proc/net/tcp6 2> /dev/null | awk -v port=":$1$" '$4 == "01" && ($2 ~ port || $3 ~ port) { print $2; print $3 }' |
        sed -E 's/:.*//; s/(..)(..)(..)(..)/\4\3\2\1/g; s/^0{20}FFFF//' | while read -r hex; do
        # shellcheck disable=SC2046,SC2183 # Each byte is an argument.
        if [ ${#hex} = 8 ]; then printf '%d.%d.%d.%d\n' $(echo "$hex" | sed 's/../0x& /g'); else echo "$hex" | sed 's/..../:&/g; s/://'; fi
    done | paste - -
}
has_socket() { on_router cat "/proc/net/$1" "/proc/net/${1}6" 2> /dev/null | grep -q "^ *[0-9]*: [0-9A-F]*:$2 "; } # PROTOCOL HEX_PORT
is_encrypted() { agent trace lan "$@" | grep -q '^Verdict: protected'; }
encrypted_sessions() {
    echo "$report" | sed -n 's/.*the ACL covers \(OSPF[^,]*\),.*exempt_routing = true.*/\1/p'
    agent show crypto gdoi | grep -q 'Registration status *: Registered' || { ! has_socket tcp 00B3 || echo 'BGP sessions'; return; }
    sessions 00B3 | while read -r own peer; do
        # The setting does not affect multihop sessions.
        case $peer in *:*) ;; *) on_router grep -q "^$peer " /proc/net/arp || continue ;; esac
        if is_encrypted tcp "$own" 49152 "$peer" 179 || { has_socket udp 0EC8 && is_encrypted udp "$own" 49152 "$peer" 3784; }; then
            echo "the session with $peer"
        fi
    done
}

check_defaults() {
    if [ -z "$(raw_value exempt_routing)" ] && session=$(encrypted_sessions | grep -m 1 .); then
        echo "datapath.exempt_routing now defaults to true, which would send routing in cleartext and can cut $session."
        echo "  To keep it encrypted:" && print_set exempt_routing false
    fi
    if [ -z "$(raw_value enable_forwarding)" ] && echo "$report" | grep -q 'ip_forward is 0, so LAN traffic is not forwarded'; then
        echo "IP forwarding is off, and datapath.enable_forwarding now defaults to true."
        echo "  To leave forwarding to other programs:" && print_set enable_forwarding false
    fi
}

# The user backend of 0.7.0 exempts SSH on a listed uplink even if the ACL protects it.
check_ssh() {
    ! is_confirmed ssh && agent show crypto gdoi | grep -q 'Registration status *: Registered' || return 0
    sessions 0016 | sort -u | while read -r own peer; do
        if is_encrypted tcp "$own" 22 "$peer" 49152 || ! is_encrypted tcp "$own" 2222 "$peer" 49152; then continue; fi
        echo "The ACL will also apply to SSH between $own and $peer. If that host has no keys, add deny entries for both directions."
        echo "  Then confirm it:" && print_confirm ssh
    done
}

# Prints the start of a command that inserts a rule, for each forward chain that may drop packets. iptables owns the chains named FORWARD.
forward_filters() {
    on_router nft list ruleset 2> /dev/null | awk '$1 == "table" { table = $2 " " $3 } $1 == "chain" { chain = $2 } $1 == "}" { forwards = 0 }
        / hook forward / { forwards = table !~ / quorate_/ && chain != "FORWARD" }
        forwards && /drop|reject|jump|goto/ { print "nft insert rule", table, chain; forwards = 0 }'
    for tool in iptables ip6tables iptables-legacy ip6tables-legacy; do
        ! on_router "$tool-save" 2> /dev/null | grep -Ev -e '-j (ACCEPT|TCPMSS|LOG)' | grep -Eq '^:FORWARD DROP|^-A FORWARD' || echo "$tool -I FORWARD"
    done
}
# A hub's ESP leaves as it arrived. The spokes' path probes cross it at least every 15 seconds, even if their hosts are idle.
is_hub() {
    [ "$(values transit)" != off ] || return 1
    [ "$(values transit)" != on ] || return 0
    # Only a hub needs a firewall rule that forwards ESP.
    { on_router iptables-save; on_router nft list ruleset; } 2> /dev/null | awk '$1 == "table" { is_agents = $3 ~ /^quorate_/ }
        $1 == "chain" || $1 == "-A" { forwards = !is_agents && tolower($2) ~ /forward|docker-user/ }
        forwards && /(protocol|l4proto|nexthdr|-p) (esp|50) .*(accept|ACCEPT)/' | grep -q . && return
    echo "quorate-gm-agent: watching the uplinks of $file for transit traffic, for up to 16 seconds" >&2
    rm -f "$work/capture"
    agent capture "$work/capture" wan proto esp snap 64 seconds 16 count 20000 > /dev/null
    # Each match is a pcapng packet block. Its last 16 bytes of ciphertext identify the packet, and the flags give its direction.
    od -An -v -tx1 "$work/capture" 2> /dev/null | tr -d ' \n' | grep -oE '000000060000006c.{168}00020004.{8}' | cut -c 153-184,193- |
        sort -u | cut -c 1-32 | uniq -d | grep -q .
}

check_hub() {
    backends=$(agent show crypto gdoi --json | sed -nE 's/.*"backend": *"(xfrm|user)".*/\1/p' | grep -m 1 . || echo xfrm user)
    filters=$(forward_filters) tun=$(values tun | grep . || echo gdoi0) rules=''
    [ "$backends" = xfrm ] || rules=$(on_router ip rule 2> /dev/null | grep -v 'proto 84' | grep -wF "$(values wan | sed 's/^/iif /')")
    settings=$(raw_value deny | grep src; values direction | grep -x receive-only)
    if [ -z "$filters$rules$settings" ] || is_confirmed transit || ! is_hub; then return; fi
    echo "This router forwards other sites' ESP. It will decrypt that traffic, and must then forward the cleartext."
    [ -z "$settings" ] || echo "  It will drop what its datapath.deny or datapath.direction would send in cleartext. Make them apply only to this site."
    [ -z "$rules" ] || printf '  With the user backend, repeat these routing rules with "iif %s":\n%s\n' "$tun" "$rules"
    for backend in ${filters:+$backends}; do
        echo "  With the $backend backend, run these commands or add narrower rules, and make them permanent:"
        echo "$filters" | while read -r insert; do
            case $backend:$insert in
            xfrm:nft*) echo "    $insert meta ipsec exists rt ipsec exists accept" ;;
            xfrm:*) echo "    $insert -m policy --dir in --pol ipsec -m policy --dir out --pol ipsec -j ACCEPT" ;;
            user:nft*) for out in $tun $(values wan); do echo "    $insert iifname $tun oifname $out accept"; done ;;
            user:*) for out in $tun $(values wan); do echo "    $insert -i $tun -o $out -j ACCEPT"; done ;;
            esac
        done
    done
    echo "  Then confirm it:" && print_confirm transit
}

check_instance() {
    netns=$(find_netns "$file")
    report=$(agent -t) || { printf 'The installed agent rejects this file, so it cannot be checked. Correct or rename it.\n%s\n' "$report"; return; }
    lans=$(values lan)
    [ "$(values backend)" != none ] && [ -n "$lans" ] || return 0
    echo "$report" | grep -Eq '^(In the ACL|Partly in ACL|Not encrypted): ' ||
        { echo "quorate-gm-agent: the ACL of $file is not known. Run 'gm-agent -t' once the agent has registered." >&2; return; }
    check_interfaces
    check_site_address
    check_defaults
    check_ssh
    check_hub
}

# upgrade_check PROGRAM DIRECTORY: fails if an instance needs a decision. Changes nothing.
upgrade_check() (
    set +e
    export LC_ALL=C
    umask 077 # The copies of a configuration can contain a key.
    program=$1 status=0
    # Only releases after 0.7.0 have the command "interface".
    if [ ! -x "$program" ] || "$program" interface --help > /dev/null 2>&1; then exit 0; fi
    version=$("$program" --version | cut -d ' ' -f 2)
    [ "$version" = 0.7.0 ] || { echo "quorate-gm-agent: cannot upgrade from $version directly. Install 0.7.0 first." >&2; exit 1; }
    work=$(mktemp -d) || exit
    trap 'rm -rf "$work"' EXIT
    set -- "$2"/gm-agent.conf "$2"/gm-agent-*.conf
    listed=$(for file; do [ ! -e "$file" ] || { values lan; values tun; }; done; echo gdoi0)
    for file; do
        [ -e "$file" ] || continue
        questions=$(check_instance | grep .) || continue
        printf '\n%s:\n%s\n' "$file" "$questions" >&2
        status=1
    done
    [ $status = 0 ] || printf '\nquorate-gm-agent: nothing was changed. Run the commands that apply, then upgrade again. The agent needs no restart.\n' >&2
    exit $status
)
