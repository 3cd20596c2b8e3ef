# shellcheck shell=bash
# The ACL of "quorate up": checks the prefixes of --protect, turns them into entries, and reports what a cluster encrypts.
# Source it after lib.sh and network.sh. The host may have no Python.

readonly DEFAULT_PREFIX=192.168.0.0/16 ACL_ENTRIES_MAX=256
readonly CHANGE_ACL="To change the ACL, run \"ksctl policy export FILE\", edit the group's \"policy\" list, and run \"ksctl policy apply FILE\"."

# address_bits ADDRESS: prints its 32 or 128 binary digits, or fails.
address_bits() {
    local octet='(0|[1-9][0-9]{0,2})' list='[0-9a-f]{1,4}(:[0-9a-f]{1,4})*' address=${1,,} words=() head tail word width=16 bit bits=''
    if [[ $address =~ ^$octet(\.$octet){3}$ ]]; then
        width=8
        IFS=. read -ra words <<< "$address"
    elif [[ $address =~ ^$list$ ]]; then
        IFS=: read -ra words <<< "$address"
        [ ${#words[@]} = 8 ] || return 1
    elif [[ $address =~ ^($list)?::($list)?$ ]]; then
        IFS=: read -ra head <<< "${address%::*}"
        IFS=: read -ra tail <<< "${address#*::}"
        ((${#head[@]} + ${#tail[@]} < 8)) || return 1
        while ((${#head[@]} + ${#tail[@]} < 8)); do head+=(0); done
        words=("${head[@]}" "${tail[@]}")
    else
        return 1
    fi
    for word in "${words[@]}"; do
        word=$((width == 8 ? 10 : 16))#$word
        ((word >> width == 0)) || return 1
        for ((bit = width - 1; bit >= 0; bit--)); do bits+=$((word >> bit & 1)); done
    done
    echo "$bits"
}

# prefix_key PREFIX: prints the address length, a colon and the network bits, so that all spellings of a prefix compare equal.
prefix_key() {
    local bits length=${1##*/}
    if ! [[ $length =~ ^(0|[1-9][0-9]{0,2})$ ]] || ! bits=$(address_bits "${1%/*}") || ((length > ${#bits})); then
        die "--protect $1: expected a prefix such as 10.0.0.0/8 or fd00::/48"
    fi
    [[ ${bits:length} != *1* ]] || die "--protect $1: the address has host bits set; use the address of the network"
    echo "${#bits}:${bits:0:length}"
}

# acl_pairs PREFIX...: prints the source and destination of each entry.
acl_pairs() {
    local src dst
    for src; do
        for dst; do
            if [[ ($src = *:* && $dst = *:*) || $src$dst != *:* ]]; then echo "$src $dst"; fi
        done
    done
}

check_prefixes() { # PREFIX...
    local prefix key other count
    local -A seen=()
    count=$(acl_pairs "$@" | wc -l)
    ((count <= ACL_ENTRIES_MAX)) ||
        die "--protect: these prefixes need $count ACL entries, and the limit is $ACL_ENTRIES_MAX; combine them into shorter prefixes"
    for prefix; do
        key=$(prefix_key "$prefix") || exit 1
        [[ $key != 32:1110* && $key != 128:11111111* ]] || die "--protect $prefix: multicast requires --policy FILE"
        for other in "${!seen[@]}"; do
            [[ $key != "$other"* && $other != "$key"* ]] || die "--protect $prefix overlaps ${seen[$other]}; give only the larger network"
        done
        seen[$key]=$prefix
    done
}

# with_acl PREFIX...: copies a policy like group.conf from standard input, and replaces its ACL.
with_acl() {
    local line
    while IFS= read -r line; do
        [[ $line = "    policy = "* ]] || { echo "$line" && continue; }
        echo "    policy = ("
        acl_pairs "$@" | sed -E 's/(.*) (.*)/        { src = "\1"; dst = "\2"; }/; $!s/$/,/'
        echo "    );"
    done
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

prefix_keys() { for prefix; do prefix_key "$prefix"; done | sort; } # PREFIX...

# check_acl N PREFIX...: exits unless the cluster has no group yet, or one with exactly these prefixes.
check_acl() {
    local acls group wanted
    acls=$(cluster_acls "$1") || die "cannot read the ACL to compare it with --protect"
    [ -n "$acls" ] || return 0
    wanted=$(prefix_keys "${@:2}")
    while read -ra group; do
        [ "$(prefix_keys "${group[@]:1}")" != "$wanted" ] || return 0
    done <<< "$acls"
    print_acl "$1" yes >&2
    die "--protect differs from the ACL of the existing cluster, which is unchanged; change it as shown above, or omit --protect"
}
