# shellcheck shell=bash
# bench_lab.sh - the two sites that cost.sh and speed.sh measure. Source it after sites.sh.
#
# A case is named CIPHER/ROUTER/ENTRIES/SUBJECT, and runs if the regular expression QUORATE_CASES matches that name.
#   CIPHER   cbc (the default, with HMAC-SHA-256) or gcm
#   ROUTER   plain, or firewall: a stateful firewall, NAT and loose reverse path filtering
#   ENTRIES  the number of IPv4 ACL entries
#   SUBJECT  cleartext, tunnel (ordinary IPsec), baseline (QUORATE_BASELINE), agent, or routes (the agent with own_source = "routes")
modprobe -qa aesni_intel sha256-ssse3
declare -A results

# A step that fails would make the figures meaningless, so it ends the suite.
require() { # TEXT COMMAND...
    check "$@" > /tmp/required
    [ "$failed" = 0 ] || { cat /tmp/required; suite_end; exit; }
}

add_firewall() { # SITE
    netlab_in "gm$1" sysctl -qw net.ipv4.conf.all.rp_filter=2
    netlab_in "gm$1" nft -f - << 'NFT'
table inet filter {
    chain forward {
        type filter hook forward priority 0; policy drop
        ct state established,related accept
        iifname lan0 accept
        udp dport 9 accept
        meta ipsec exists accept
        meta l4proto esp accept comment "A hub of 0.7.0 forwards ESP."
    }
}
table ip nat {
    chain postrouting {
        type nat hook postrouting priority 100
        oifname wan0 ip daddr != 192.168.0.0/16 masquerade
    }
}
NFT
}

add_tunnel() { # SITE LOCAL REMOTE LOCAL_NETWORK REMOTE_NETWORK
    local esp='proto esp spi 0x100 reqid 1 mode tunnel' key transform
    printf -v key '%02x' {1..32}
    transform="auth-trunc hmac(sha256) 0x$key 128 enc cbc(aes) 0x$key"
    [ "$cipher" = cbc ] || transform="aead rfc4106(gcm(aes)) 0x${key}21222324 128"
    at "gm$1" "xfrm state add src $2 dst $3 $esp $transform; xfrm policy add src $4 dst $5 dir out tmpl src $2 dst $3 $esp
               xfrm state add src $3 dst $2 $esp $transform; xfrm policy add src $5 dst $4 dir fwd tmpl src $3 dst $2 $esp"
}
start_tunnels() {
    local i k
    for i in 1 2; do
        k=$((3 - i))
        add_tunnel $i 10.1.$((12 + i)).2 10.1.$((12 + k)).2 192.168.$((12 + i)).0/24 192.168.$((12 + k)).0/24 || return
        [ -z "${WITH_IPV6:-}" ] || add_tunnel $i 2001:db8:$i::2 2001:db8:$k::2 fd00:$i::/64 fd00:$k::/64 || return
    done
}

uses_xfrm() { log_at_least "gm$2" INSTALL_POLICIES_SUCCESS 1 && "$1" -c "$NETLAB_DIR/gm$2.conf" show crypto gdoi | grep 'works (xfrm)'; }
start_agents() { # PROGRAM [DATAPATH_SETTING]
    local i
    netlab_psk > /dev/null
    if [ "$cipher" = gcm ]; then gcm_group; else ksd_conf aes256-sha256; fi
    mixed_acl $((entries - 1))
    [ -z "${WITH_IPV6:-}" ] || acl "$permit6"
    netlab_start ksd1 ks1 ksd -c "$NETLAB_DIR/ksd1.conf"
    for i in 1 2; do
        netlab_gm_conf $i 10.1.11.2
        edit_agents "s/backend = /${2:-} &/" $i
        netlab_start gm$i gm$i "$1" -c "$NETLAB_DIR/gm$i.conf"
    done
    for i in 1 2; do netlab_wait 60 uses_xfrm "$1" $i || return; done
}

# run_cases CASE...: calls the suite's "measure" for each selected case, with "setup" and "subject" set to the two parts of its name.
# Each case gets new namespaces, because the kernel keeps its slower route lookup once a namespace has had a routing rule.
run_cases() {
    local name setup cipher router entries subject i
    for name in "$@"; do
        [[ $name =~ ${QUORATE_CASES:-.} ]] || continue
        IFS=/ read -r cipher router entries subject <<< "$name"
        setup=${name%/*}
        [ "$subject" != baseline ] || command -v gm-agent-baseline > /dev/null || continue
        netlab_down
        rm -rf "$NETLAB_DIR"
        netlab_up 2 1
        [ -z "${WITH_IPV6:-}" ] || dual_stack 1 2
        [ "$router" = plain ] || for i in 1 2; do require "site $i has a firewall" add_firewall $i; done
        case $subject in
        tunnel) require "$name starts" start_tunnels ;;
        baseline) require "$name starts" start_agents gm-agent-baseline ;;
        agent) require "$name starts" start_agents gm-agent ;;
        routes) require "$name starts" start_agents gm-agent 'own_source = "routes";' ;;
        esac
        measure
    done
    require "QUORATE_CASES selects a case" [ ${#results[@]} != 0 ]
}

# report MEASURE VALUE UNIT: prints a figure, and its ratios to the tunnel and the baseline of the same setup.
report() {
    local other reference permille
    printf '    %-16s %7d %s' "$@"
    for other in tunnel baseline; do
        reference=${results[$setup/$other/$1]:-}
        [ -n "$reference" ] || continue
        permille=$(((2000 * $2 / reference + 1) / 2))
        printf ', %d.%03d of the %s' $((permille / 1000)) $((permille % 1000)) $other
    done
    echo
    results[$setup/$subject/$1]=$2
}
