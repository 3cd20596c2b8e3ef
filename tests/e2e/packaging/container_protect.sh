#!/usr/bin/env bash
# Tests the functions of "quorate up --protect" and "--network" against a real key server, without Docker. container.sh runs the command itself.
set -u
E2E=qpr
. "$(dirname "$0")/../../lib/e2e.sh"
. "$root/deploy/container/lib.sh"
. "$root/deploy/container/network.sh"
cd "$NETLAB_DIR" || exit 1
ksctl_at() { netlab_ksctl "$@"; }
jq_at() { jq "${@:2}"; }
image_ksctl() { "$NETLAB_BIN/ksctl" "$@"; }

# Prints valid and damaged prefixes, each after the verdict of Python's parser.
generated_prefixes() {
    python3 - << 'PYTHON'
import ipaddress, random
random.seed(1)
for _ in range(150):
    kind, size = random.choice([(ipaddress.IPv4Network, 32), (ipaddress.IPv6Network, 128)])
    address = sum(random.choice([0, random.getrandbits(16)]) << shift for shift in range(0, size, 16))
    network = kind((address, random.randint(0, size)), strict=False)
    text = random.choice([str(network), network.exploded.upper()])
    if random.random() < 0.6:
        at = random.randrange(text.index("/"))
        text = text[:at] + random.choice(["", ":", "::", ".", "0", "9", "f", "g", "/", '"']) + text[at + random.randint(0, 1):]
    try:
        network = ipaddress.ip_network(text)
        print("invalid" if network.is_multicast else network.exploded, text)
    except ValueError:
        print("invalid", text)
PYTHON
}
parses_like_python() {
    local expected text actual count=0
    while read -r expected text; do
        actual=$(protected_pairs "$text" 2> /dev/null) || actual=invalid
        [ "$expected" = invalid ] || expected=$(protected_pairs "$expected") || return 1
        [ "$actual" = "$expected" ] || { echo "# $text: expected $expected" && return 1; }
        count=$((count + 1))
    done < <(generated_prefixes)
    [ $count = 150 ]
}
fails_with() { ! ("${@:2}") > said 2>&1 && grep -qF -- "$1" said; } # MESSAGE COMMAND...
succeeds() { ("$@"); }
check "prefixes are parsed as Python parses them" parses_like_python
for prefix in 10.0.0.0 0.0.0.0 2001:db8:: :: 10.0.0.0/33 8 /8 10.0.0.0/ "10.0.0.0/8 11.0.0.0/8"; do
    check "\"$prefix\" is rejected" fails_with "expected a prefix" protected_pairs "$prefix"
done
check "host bits are rejected" fails_with "host bits" protected_pairs 10.1.0.0/8
check "overlapping prefixes are rejected" fails_with "overlaps 10.1.0.0/16" protected_pairs 10.1.0.0/16 fd00::/8 10.0.0.0/8
check "multicast is rejected" fails_with "multicast" protected_pairs 239.0.0.0/8
check "too many prefixes are rejected" fails_with "need 257 ACL entries" protected_pairs 10.0.0.0/8 fd00:{1..16}::/32

netlab_up 0 1
netlab_psk > /dev/null
require "the key server is ready" netlab_cluster 1
apply() { ksctl_at 1 policy apply "$PWD/groups.conf" --yes > /dev/null 2> said || { cat said && return 1; }; }
protect() {
    echo 'groups = ();' > groups.conf && apply &&
        ksctl_at 1 group add G1 "${@/#/--protect=}" --identity 3333 --readmit > /dev/null
}
prints() { print_acl 1 "${2:-}" > said && grep -qF -- "$1" said; } # TEXT [CHOSEN]
omits() { print_acl 1 "${2:-}" > said && ! grep -qF -- "$1" said; }

require "the default is applied" protect "$DEFAULT_PREFIX"
check "the group has the server's address" json_test '.groups[0].server_address == "10.1.11.2"' < <(netlab_api 1 /v1/policy)
check "the group has a reserve of 12 hours" has_new_timers netlab_api 1 /v1/groups
check "it is announced as the default" prints "This is the default"
check "unless it was chosen" omits "This is the default" yes
check "the largest ACL is accepted" protect fd00:{1..16}::/32
check "so is all traffic" protect 0.0.0.0/0 ::/0
check "and it is recognized" succeeds check_acl 1 ::/0 0.0.0.0/0

require "IPv4 and IPv6 can be mixed" protect 10.0.0.0/8 FD00:0::/48 172.16.0.0/12
check "the server has each pair of one family" json_test '[.config.entries[] | "\(.src) \(.dst)"] | sort == ["10.0.0.0/8 10.0.0.0/8",
    "10.0.0.0/8 172.16.0.0/12", "172.16.0.0/12 10.0.0.0/8", "172.16.0.0/12 172.16.0.0/12", "fd00::/48 fd00::/48"]' < <(netlab_api 1 /v1/groups/G1)
check "the prefixes are printed" prints "Group G1 encrypts traffic within and between: 10.0.0.0/8, fd00::/48, 172.16.0.0/12"
check "but not as the default" omits "This is the default"
check "another order and spelling is the same ACL" succeeds check_acl 1 172.16.0.0/12 10.0.0.0/8 fd00:0:0::/48
check "a subset is not" fails_with "differs from the ACL" check_acl 1 10.0.0.0/8 172.16.0.0/12

for edit in '0,/dst = "172/{//d}' '0,/{ src/s//{ protocol = "tcp"; src/' '0,/{ src/s//{ action = "deny"; src/'; do
    require "two networks are protected" protect 10.0.0.0/8 172.16.0.0/12
    ksctl_at 1 policy export | sed "$edit" > groups.conf
    require "the ACL is edited: $edit" apply
    check "it is printed in full" prints "permit ip 172.16.0.0 0.15.255.255 10.0.0.0 0.255.255.255"
    check "it differs from its prefixes" fails_with "differs from the ACL" check_acl 1 10.0.0.0/8 172.16.0.0/12
done
set_mode() { ksctl_at 1 policy mode G1 "$1" --yes > /dev/null; }
require "the default is applied again" protect "$DEFAULT_PREFIX"
require "the group is set to receive-only" set_mode receive-only
check "that is reported" prints "still sends cleartext"
check "and the group is not said to encrypt" omits "G1 encrypts"

for next in passive encrypt; do
    check "the next step is $next" grep -qx "  ksctl policy mode $next" <(print_next_steps 1)
    check "--network live matches the rollout" succeeds check_network 1 live ''
    check "--network new contradicts it" fails_with "--network new differs" check_network 1 new new
    require "the group is set to $next" set_mode $next
done
check "no step remains" output_lacks "policy mode" eval 'print_next_steps 1 && echo end'
check "--network new matches" succeeds check_network 1 new ''
check "--network live can be repeated after its rollout" grep -q "stays in encrypt mode" <(check_network 1 live live)
check "but contradicts any other encrypting cluster" fails_with "--network live differs" check_network 1 live new

asks() { # SECONDS: the terminal's input is standard input.
    SHELL=/bin/bash timeout 20 script -qec ". '$root/deploy/container/network.sh'; ask_network $1 > answer" /dev/null > said
}
chooses_live() { asks 10 <<< $'\nyes\nLive' && same_value "$(cat answer)" live; }
warns() { "$@" && [ ! -s answer ] && grep -q "cuts it off" said; }
mkfifo silence
check "the question is repeated until it is answered" chooses_live
check "an unanswered question ends with a warning" warns asks 1 <> silence
check "a script's input is not an answer" warns eval 'ask_network 10 <<< live > answer 2> said'
finish
