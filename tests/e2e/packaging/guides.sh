#!/usr/bin/env bash
# Follows the manual as a new user would: runs the console blocks of the guides and compares their output.
# "ks1# COMMAND" runs on ks1. Each expected line must appear; numbers, IDs and spacing may differ, and "..." matches anything.
# Each machine is a network namespace with a private /etc, /run and data. The units themselves are tested by package.sh and services.sh.
set -u
E2E=qgd
# shellcheck source=tests/lib/e2e.sh
. "$(dirname "$0")/../../lib/e2e.sh"
. "$root/tests/lib/manual.sh"
dir=$NETLAB_DIR
token=
node_id=

# shellcheck disable=SC2016
enter=(unshare --mount env "PATH=$dir/bin:$NETLAB_BIN:$PATH" bash -ec
    'for d in etc run var/lib var/backups; do mount -n --bind "$0/$d" "/$d"; done; cd "$0"; eval "$1"')
namespace() { echo "${1/witness/ks4}"; }
create_machine() {
    mkdir -p "$dir/$1"/{etc/quorate,run/{ksd,quorate,systemd/system},var/{backups,lib/quorate{,-gm}}}
    cp /etc/ld.so.cache "$dir/$1/etc"
    printf '%s:x:0:0::/:/bin/sh\n' root quorate quorate-gm > "$dir/$1/etc/passwd"
    printf '%s:x:0:\n' root quorate quorate-gm > "$dir/$1/etc/group"
}
# "gm-agent enrol --start" runs "systemctl --quiet VERB UNIT" inside the machine. enrol_start.sh tests it with the real systemd.
install -D /dev/stdin "$dir/bin/systemctl" <<EOF
#!/bin/bash
[ "\$2" = restart ] || exit 0
. "$root/deploy/netlab.sh"
NETLAB_DIR=$dir netlab_stop "\${PWD##*/}" $AGENT_STOP_SIGNAL
RUNTIME_DIRECTORY=/run/quorate "\$3" >> "\$PWD.log" 2>&1 &
echo \$! > "\$PWD.pid"
EOF
on() { # MACHINE COMMAND
    local unit=${2##* } probe='ksctl show livez' runtime=/run/ksd stop=TERM
    [ "$unit" != gm-agent ] || { probe='gm-agent show crypto gdoi' runtime=/run/quorate stop=$AGENT_STOP_SIGNAL; }
    case $2 in
    'systemctl stop '*) netlab_stop "$1" $stop ;;
    'systemctl '*)
        netlab_stop "$1" $stop
        RUNTIME_DIRECTORY=$runtime netlab_start "$1" "$(namespace "$1")" "${enter[@]}" "$dir/$1" "exec $unit"
        netlab_wait 10 on "$1" "$probe"
        ;;
    *) netlab_in "$(namespace "$1")" "${enter[@]}" "$dir/$1" "$2" < /dev/null ;;
    esac
}

normalize() { sed -E 's/\b(0x)?[0-9a-fA-F]{8,}\b/0/g; s/[-+]?[0-9]+/0/g; s/\s+/ /g; s/^ //; s/ $//; /^$/d'; }
output_matches() { # EXPECTED
    local pattern actual
    actual=$(normalize < "$dir/output")
    while read -r pattern; do
        grep -qx -- "$pattern" <<< "$actual" || return 1
    done < <(normalize <<< "$1" | sed 's/[][*\\]/\\&/g; s/\.\.\./.*/g')
}
attempt() { # MACHINE COMMAND EXPECTED; explain exits with 1 when it finds a fault
    on "$1" "$2" > "$dir/output" 2>&1 || [[ $? == 1 && $2 == *explain* ]] || return 1
    output_matches "$3"
}
step() { # PROMPT_LINE EXPECTED: queries are polled, changes run once
    local command=${1#*# } retry=() status
    command=${command/q[je]1.../$token}
    command=${command/BC6987170B0EEE7696EB1B8EA2391F70/$node_id}
    [[ ! $command =~ \ (show|status|explain) ]] || retry=(netlab_wait 15)
    "${retry[@]}" attempt "${1%%#*}" "$command" "$2"
    status=$?
    sed 's/^/#   /' "$dir/output"
    [[ $2 != *q[je]1...* ]] || token=$(grep -oE -m1 'q[je]1\.[^ ]+' "$dir/output")
    return $status
}
follow() { # PAGE HEADING [SED_SCRIPT]
    local lines line command='' expected=''
    mapfile -t lines < <(blocks console "$1" "$2" | sed "${3:-}")
    require "$1: $2" [ "${#lines[@]}" -gt 0 ]
    for line in "${lines[@]}" 'end# '; do
        [[ $line =~ ^[a-z0-9]+#\  ]] || { expected+=$line$'\n'; continue; }
        [ -z "$command" ] || require "$command" step "$command" "$expected"
        command=$line expected=
    done
}
conf() { echo "$dir/$1/etc/quorate/ksd.conf"; }
connected() { netlab_wait 20 netlab_in h1 ping -c 1 -W 1 192.168.14.10; }
wipe() { on "$1" 'systemctl stop ksd' && find "$dir/$1/var/lib/quorate" -mindepth 1 -delete; }
put_away_router() { netlab_stop gm1 KILL && on gm1 'gm-agent open' && mv "$dir/gm1" "$dir/$1"; } # NAME
connect_router() { mv "$dir/$1" "$dir/gm1" && on gm1 'systemctl start gm-agent'; }               # NAME
is_isolated() { ! netlab_in h1 ping -c 1 -W 1 192.168.14.10; }
authentication_failures() { grep -c 'IKMP_.* 10\.1\.13\.2.*authentication failed' "$dir/ks1.log"; }
has_more_failures() { [ "$(authentication_failures)" -gt "$1" ]; }
traffic_keys() { on "$1" 'gm-agent show crypto ipsec sa' | grep -oE 'spi: 0x[0-9A-Fa-f]+'; }
has_only_new_keys() { # MACHINE OLD_KEYS
    local keys
    keys=$(traffic_keys "$1") && [ -n "$2" ] && ! grep -Fx "$2" <<< "$keys"
}

netlab_up 2 4
for machine in ks1 ks2 ks3 witness gm1 gm2; do create_machine $machine; done
blocks conf install/packages 'Configure the servers' > "$(conf ks1)"
for n in 1 2 3; do
    [ $n = 1 ] || sed "/^groups/,\$d; s/10.1.11/$(netlab_ks_net $n)/" "$(conf ks1)" > "$(conf ks$n)"
    follow install/packages 'Configure the servers' "s/^ks1#/ks$n#/"
done
follow install/packages 'Form the cluster'
require "three servers vote" netlab_wait 20 netlab_voters 1 3
check "the group has a reserve of 12 hours" has_new_timers netlab_api 1 /v1/groups
follow monitor/monitoring 'Check health'
follow monitor/monitoring 'Set up Prometheus'

any_servers='s/^gm-agent enrol --server 10.1.11.2/gm-agent enrol --server .../' # The printed command names all servers of the cluster.
follow branches/add-remove 'Add a branch with a token' "$any_servers"
follow branches/add-remove 'Add a branch with a token' "$any_servers; s/^gm1#/gm2#/; s/10.1.13/10.1.14/"
require "the branches reach each other" connected
follow monitor/monitoring 'Check members'
follow monitor/troubleshooting 'Trace a lost rekey'

follow policy/change 'Change the ACL' '1!d'
ACL=$(blocks conf policy/change 'Change the ACL') perl -0pi -e 's/\bpolicy = \(.*?\);/$ENV{ACL}/s' "$dir/ks1/groups.conf"
follow policy/change 'Change the ACL' '1d'
follow policy/change 'Undo or roll back'

node_id=$(netlab_api 3 /v1/cluster | jq -r '.nodes[] | select(.self) | .node_id')
wipe ks3
follow maintain/replace-server 'Replace a server'
require "the replacement votes" netlab_wait 20 netlab_voters 1 3
blocks conf install/witness 'Run two sites with a witness' > "$(conf witness)"
follow install/witness 'Run two sites with a witness'

follow maintain/backup-restore 'Create a backup key'
sed -i "s#^node = {#& $(blocks conf maintain/backup-restore 'Create a backup key')#" "$(conf ks1)"
on ks1 'systemctl restart ksd'
require "ks1 is ready again" e2e_ready
follow maintain/backup-restore 'Back up'
for machine in ks1 ks2 ks3 witness; do wipe $machine; done
follow maintain/backup-restore 'Restore' '/quorate-crl/d; s/0640/0600/' # Here ksd runs as root. lifecycle.sh follows every step.
require "the branches reach each other after the restore" connected

openssl rand -hex 32 > "$dir/gm1/etc/quorate/gm-agent.conf.psk"
sed -i 's/^servers = .*/servers = ( "10.1.11.2" );/' "$dir/gm1/etc/quorate/gm-agent.conf"
on gm1 'systemctl restart gm-agent'
follow monitor/troubleshooting 'Example: wrong pre-shared key'
follow monitor/troubleshooting 'Debug logging'

follow branches/add-remove 'Revoke a branch'
follow branches/add-remove 'Readmit a branch'
require "the readmitted branch reaches the other" connected

# The spare takes over gm1's namespace, with none of the old router's files.
old_keys=$(traffic_keys gm1)
put_away_router old
create_machine gm1
follow branches/replace 'Replace a router'
require "the spare reaches the other branch" connected
check "which has none of the old router's traffic keys" has_only_new_keys gm2 "$old_keys"
put_away_router spare
failures=$(authentication_failures)
connect_router old
check "the old router fails to authenticate from the same address" netlab_wait 10 has_more_failures "$failures"
check "and does not reach the other branch" is_isolated
put_away_router old
connect_router spare
require "the spare still has access" connected

follow branches/replace 'Change the WAN address' '/^gm1#/,$d'
netlab_in wan sh -c 'ip address add 10.1.23.1/24 dev gm1 && ip route replace 192.168.13.0/24 via 10.1.23.2'
netlab_in gm1 sh -c 'ip address flush dev wan0 && ip address add 10.1.23.2/24 dev wan0 && ip route replace default via 10.1.23.1'
netlab_start outage h1 ping -q -i 0.1 -c 1200 192.168.14.10
follow branches/replace 'Change the WAN address' '/^gm1#/,$!d'
netlab_stop outage INT
sed -n 's/.*transmitted/# During the enrolment and removal: &/p' "$dir/outage.log"
require "the renumbered branch reaches the other" connected

netlab_in wan ip route add 192.168.23.0/24 via 10.1.23.2
follow branches/replace 'Change the LAN'
netlab_in h1 ip address add 192.168.23.10/24 dev eth0
check "the other branch reaches the new LAN" netlab_wait 20 netlab_in h2 ping -c 1 -W 1 192.168.23.10

follow policy/change 'The signing key'
e2e_end
