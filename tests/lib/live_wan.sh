# shellcheck shell=bash
# live_wan.sh - follows docs/branches/enable-encryption.md under a continuous ping: two sites enrol, turn encryption on and turn it off again.
# The caller has created two sites and ksd1.conf, and defines gap_limit_ms, which prints the longest interruption that an enrolment may cause.

ctl() { netlab_ksctl 1 "$@"; }
agent() { netlab_in "gm$1" "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm$1.conf" "${@:2}"; }
prints() { # REGEX COMMAND...: keeps the output and the exit status.
    output=$("${@:2}" 2>&1)
    status=$?
    [[ $output =~ $1 ]] || { echo "$output"; return 1; }
}
output_omits() { [[ -n $output && ! $output =~ $1 ]] || { echo "$output"; return 1; }; }
confirms() { KSCTL_INTERACTIVE=1 ctl "$@" <<< y; } # Unlike --yes, this does not skip the check of the branches.
refuses() { prints "could lose traffic; first $2" ctl policy mode "$1" && [ "$status" = 1 ]; } # MODE REGEX
waits_for() { netlab_wait 30 prints "next step: $2" ctl status && refuses "$@"; }              # MODE REGEX
follow_status() { netlab_wait 60 prints "next step: .* run ksctl policy mode G1 $1" ctl status && prints "mode $1, was" ctl policy mode G1 "$1"; }
both_in() { prints "\"mode\": \"$1\"" agent 1 status --json && prints "\"mode\": \"$1\"" agent 2 status --json; }

enrol() { # SITE BACKEND
    prints 'qe1[^ ]*' ctl enrol command "10.1.$((12 + $1)).2" &&
        prints "In the ACL: 192.168.$((12 + $1)).0/24" agent "$1" enrol --server 10.1.11.2 --token "${BASH_REMATCH[0]}" --backend "$2" &&
        sed -i "s|/run/quorate/gm-agent.sock|$NETLAB_DIR/gm$1.sock|" "$NETLAB_DIR/gm$1.conf"
}
start_agent() { agent "$1" close && netlab_start_gm "$1" && netlab_wait 60 netlab_registered "$1"; } # The systemd units also close first.

replies() { grep -c 'bytes from' "$NETLAB_DIR/ping.log"; }
has_replies() { [ "$(replies)" -ge "$1" ]; }
ping_continues() { netlab_wait 20 has_replies $(($(replies) + 20)); }
begin_ping() {
    : > "$NETLAB_DIR/ping.log"
    netlab_start ping h1 ping -n -D -i 0.02 -w 600 192.168.14.10
    ping_continues
}
end_ping() { # Sets lost, and gap_ms to the longest time between two replies with a loss between them.
    lost='' gap_ms=''
    ping_continues || return 1
    netlab_stop ping
    read -r lost gap_ms <<< "$(awk '/bytes from/ { time = substr($1, 2, length($1) - 2); n = substr($6, 10) + 0; count += !seen[n]++
        if (last && n > last + 1 && time - before > gap) gap = time - before
        if (n > last) last = n; before = time } END { printf "%d %d\n", last - count, 1000 * gap }' "$NETLAB_DIR/ping.log")"
}
wan_carries_only() { # PROTOCOL
    netlab_capture wire wan gm1 host 192.168.14.10 && ping_continues && netlab_stop wire &&
        [ "$(netlab_count "$NETLAB_DIR/wire.pcap" "$1")" -gt 0 ] && [ "$(netlab_count "$NETLAB_DIR/wire.pcap" "not $1")" = 0 ]
}

add_site() { # SITE BACKEND
    check "the sites communicate" begin_ping
    check "site $1 enrols" enrol "$@"
    check "passive mode waits for its agent" waits_for passive "wait for branch 10.1.$((12 + $1)).2 .it has not registered"
    check "its agent registers" start_agent "$1"
    end_ping
    check "the ping was interrupted for $gap_ms ms" [ "$gap_ms" -le "$(gap_limit_ms)" ]
}

# No traffic can reveal these rules before passive mode. A new agent inspects the firewall at once.
filter_site() { # SITE HOOK RULES
    netlab_in "gm$1" nft "table inet site; delete table inet site; table inet site { chain $2 { type filter hook $2 priority 0; $3; }; }" &&
        netlab_stop "gm$1" && start_agent "$1"
}
check_firewalls() { # BACKEND
    local replies_only='policy drop; ct state established,related accept; iifname lan0 accept'
    check "site 2 gets a firewall that drops ESP" filter_site 2 input 'meta l4proto esp drop'
    check "which its agent reports at once" prints 'FAILS.*drops ESP' agent 2 explain
    check "passive mode waits for it" waits_for passive 'wait for branch 10.1.14.2 .the firewall drops ESP'
    if [ "$1" = user ]; then
        check "it admits new connections only in cleartext" filter_site 2 forward "$replies_only; iifname wan0 ip saddr 192.168.0.0/16 accept"
        check "passive mode waits for it" waits_for passive 'wait for branch 10.1.14.2 .the firewall drops protected traffic from gdoi0'
    fi
    check "it admits no new connections at all" filter_site 2 forward "$replies_only"
    check "which encryption does not change" prints 'drops protected traffic' agent 2 explain
    check "so nothing fails" output_omits FAILS
    check "and status leads on" netlab_wait 60 prints 'next step: .* run ksctl policy mode G1 passive' ctl status
    netlab_in gm2 nft delete table inet site
}

live_wan() { # BACKEND
    sed -i '/^psk = /d; /members = /d' "$NETLAB_DIR/ksd1.conf"
    echo 'cluster = { listen = "10.1.11.2"; };' >> "$NETLAB_DIR/ksd1.conf"
    netlab_start ksd1 ks1 "$NETLAB_BIN/ksd" -c "$NETLAB_DIR/ksd1.conf" --init
    check "the key server starts" netlab_wait 60 prints 'G1 ' ctl show groups
    check "and is healthy" netlab_wait 60 ctl status
    check "the first token warns about a live WAN" prints 'cut off.*policy mode G1 receive-only.*enable-encryption.md' ctl enrol command 10.1.13.2
    check "the command in the warning works" prints 'mode receive-only, was' ctl policy mode G1 receive-only
    check "status says what that means" prints '^Status: healthy; traffic is not encrypted yet.*every site needs an agent.*management hosts.*carries ESP' ctl status
    check "passive mode waits for the enrolment" waits_for passive 'wait for branch 10.1.13.2 .it has not enrolled.*branch remove'

    add_site 1 "$1"
    check "one site is not enough" waits_for passive 'enrol every site'
    check "it reaches the site without an agent" begin_ping
    check "explain finds no fault" prints 'not encrypted yet' agent 1 explain
    check "and claims no encryption" output_omits 'FAILS|; encrypted:'
    check "the agent's status names the rollout" prints "Backend: +$1.*not encrypted yet.*ksctl status" agent 1 status
    check "and claims no encryption" output_omits 'Encrypted:|protected'
    end_ping
    add_site 2 "$1"
    check_firewalls "$1"

    netlab_stop gm2
    check "passive mode waits for a stopped agent" waits_for passive 'wait for branch 10.1.14.2'
    check "the agent returns" start_agent 2
    check "passive mode cannot be skipped" netlab_wait 30 refuses encrypt 'run ksctl policy mode G1 passive'
    begin_ping
    check "the WAN carries cleartext" wan_carries_only icmp
    netlab_in wan nft 'table ip block { chain in { type filter hook forward priority 0; ip daddr 10.1.14.2 udp dport 848 drop; }; }'
    check "status leads to passive mode" follow_status passive
    check "encrypt mode waits for a site that missed the change" waits_for encrypt 'wait for branch 10.1.14.2'
    check "status does not claim encryption meanwhile" prints '^Status: [^;]*; traffic is not encrypted yet.*it is in receive-only mode' ctl status
    netlab_in wan nft delete table ip block
    check "status says that cleartext is accepted, and names the way back" \
        netlab_wait 60 prints '^Status: [^;]*; cleartext is still accepted.*go back with ksctl policy mode G1 receive-only' ctl status
    check "status leads to encrypt mode" follow_status encrypt
    check "both sites follow" netlab_wait 60 both_in encrypt
    check "the WAN carries ESP" wan_carries_only esp
    check "the rollout is over" netlab_wait 30 prints $'^Status: healthy\n.* 2 healthy' ctl status
    check "passive mode cannot be skipped on the way back" refuses receive-only 'run ksctl policy mode G1 passive'
    check "a script cannot lower the mode without --yes" prints 'add --yes.*start to accept cleartext' ctl policy mode passive
    check "the group returns to passive mode" prints 'mode passive, was' confirms policy mode passive
    check "both sites follow" netlab_wait 60 both_in passive
    end_ping
    check "these three steps lost $lost packets" [ "$lost" = 0 ]

    # The user backend drops packets that are already on their way to be encrypted.
    begin_ping
    check "the group returns to receive-only as soon as that is allowed" netlab_wait 60 confirms policy mode receive-only
    check "both sites follow" netlab_wait 60 both_in receive-only
    end_ping
    check "that interrupted the ping for $gap_ms ms" [ "$gap_ms" -le "$(gap_limit_ms)" ]
}
