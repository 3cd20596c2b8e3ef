#!/usr/bin/env bash
# deploy/lab works with four sets of privileges, leaves nothing after "down", and never harms what it did not create.
# The checks observe processes, files, namespaces and packets, in private mount, network and PID namespaces.
set -u
root=$(readlink -f "$(dirname "$(readlink -f "$0")")/../../..")
. "$root/tests/lib/check.sh"
. "$root/deploy/netlab.sh"
unshare --mount --net true 2> /dev/null || skip "requires root with namespaces"
[ $$ = 1 ] || exec unshare --mount --net --pid --fork --kill-child --mount-proc bash "$0"
trap 'exit 1' INT TERM

work=/mnt
bin=$work/bin out=$work/output dir=/tmp/lab url='' as=()
set -e
mount -t tmpfs -o mode=755 tmpfs /run
mkdir -p /run/test/{bin,chroot} /run/netns
cp -r "$root/deploy" /run/test
cp "${QUORATE_BIN:-$root/build/dev/bin}"/{ksd,ksctl,gm-agent} /run/test/bin
mount --bind /run/test "$work"
chmod -R a+rX "$work"
mkdir -m 1777 "$work/home"
cd "$work"
for path in /tmp /dev/shm /dev/net /var/lib; do mount -t tmpfs tmpfs "$path"; done
mknod -m 666 /dev/net/tun c 10 200
ip link set lo up
set +e
export QUORATE_BIN=$bin QUORATE_LAB=qlab HOME=$work/home TMPDIR=/tmp no_proxy=127.0.0.1
unset XDG_RUNTIME_DIR

show() { tail -n 15 "$out" | sed 's/^/# /'; return 1; }
quietly() { timeout 300 "$@" > "$out" 2>&1 < /dev/null; }
attempt() { QUORATE_LAB_DIR=$dir quietly "${as[@]}" "$work/deploy/lab" "$@"; }
lab() { attempt "$@" || show; }
eventually() { netlab_wait 60 "$@" || "$@"; }
get() { curl -fsS -m 10 "$url$1"; }
start_lab() { lab up && sed -n '/^The lab is running/,$p' "$out" > screen && url=$(grep -m 1 -oE 'http://127\.0\.0\.1:[0-9]+/' screen); }
running() { [ "$(pgrep -cx ksd) $(pgrep -cx gm-agent)" = "$1 $2" ]; }
# Processes whose parent is this script, which as PID 1 adopts every daemon.
daemons() { local self=$BASHPID; ps -o pid=,stat=,comm= --ppid 1 | awk -v self="$self" '$1 != self && $2 !~ /Z/ { print $1, $3 }'; }
snapshot() { # FILE
    (daemons; :) > "$1"
    { find /tmp /dev/shm /var/lib /run/netns "$work/deploy" -mindepth 1 -printf '%p %i %m %u\n'; ip -br address; ss -Hltun; } | sort >> "$1"
    find /tmp -path "${live:-none}" -prune -o -type f -exec cksum {} + | sort >> "$1"
}
unchanged() { snapshot after; diff before after; }
preserved() { snapshot after; ! grep -vxFf after before; }
stops() { lab down && eventually unchanged; }
reset_machine() { ip -all netns delete; jobs -p | xargs -r kill 2> /dev/null; wait; find /tmp /dev/shm -mindepth 1 -delete; }

primary() { get v1/cluster | json_test -r '.nodes[] | select(.primary and (.self or .connected)) | .node_id'; }
primary_is_not() { different_value "$1" "$(primary)"; }
serves() { get v1/health | json_test .state > /dev/null && [[ $(get '') = *'<script'* ]]; }
complete_cluster() { running 3 2 && get v1/cluster | json_test '[.nodes[] | select(.self or .connected)] | length == 3' > /dev/null; }
keys() { "$bin/gm-agent" -c "$dir/gm$1.conf" show crypto gdoi | grep -o 'spi: 0x[0-9A-F]*'; }
have_new_key() { keys 1 | grep -qvxF "$1" && same_value "$(keys 1)" "$(keys 2)"; }
rekeys() { local old; old=$(keys 1) && "$@" && eventually have_new_key "$old"; }
fails_over() { local old; old=$(primary) && "$@" && eventually running 2 2 && eventually primary_is_not "$old" && eventually serves; }
restarts() { lab start && eventually complete_cluster; }
lists_branches() { lab ksctl branch list && [ "$(grep -cE '^[0-9.]+ +(healthy|inactive +no-datapath) ' "$out")" = 2 ]; }
backs_up() (cd "$HOME" && rm -f backup && lab ksctl cluster backup backup && { quietly "$bin/ksd" --check backup || show; })
refuses_write() { [[ $("$@" curl -s -m 30 -o /dev/null -w '%{http_code}' --json '{}' "${url}v1/groups/G1/rekey") = 40[13] ]]; }
read_only() { refuses_write && refuses_write "${as[@]}"; }
explains() { grep -A 2 'No traffic is encrypted' screen | grep -qiE "$1" && [ "$(grep -c 'sudo deploy/lab up' screen)" = "$2" ]; } # REASON SUDO_HINTS
encrypts() { # The first four packets between the hosts on a router's WAN interface are ESP.
    ! grep -A 2 'No traffic is encrypted' screen && : > capture || return
    nsenter -t "$(pgrep -ox gm-agent)" -n timeout 90 tcpdump -nl --immediate-mode -c 4 -i wan0 ip and host 192.168.13.10 2>&1 | cat > capture &
    eventually grep -q 'listening on' capture && lab ping && wait $! && [ "$(grep -c ' ESP(' capture)" = 4 ]
}
renders() {
    TMPDIR=$HOME quietly chromium --headless --no-sandbox --disable-{gpu,quic,background-networking,component-update,sync} --no-first-run \
        --user-data-dir="$HOME/chromium" --virtual-time-budget=3000 --dump-dom "$url"
    grep -q '2 branches registered' "$out" || show
}
inside() { quietly ip netns exec "qlab-$1" "${@:2}" || show; }
direct_commands() {
    inside h1 ping -c 1 -w 30 192.168.14.10 && inside ks1 "$bin/ksctl" show crypto gdoi ks members && grep -q 10.1.14.2 "$out" &&
        tail "$dir"/ksd?.log "$dir"/gm?.log > /dev/null && fails_over kill -9 "$(cat "$dir/ksd1.pid")" &&
        inside ks2 "$bin/ksctl" cluster status && rekeys inside ks2 "$bin/ksctl" rekey G1
}
exercise() { # USER TRAFFIC_CHECK...
    url=''
    snapshot before
    check "$1: up prints a URL" start_lab
    [ -n "$url" ] || { attempt down; reset_machine; return; }
    check "$1: the summary fits on one screen" test "$(wc -l < screen)" -le 24
    check "$1: three servers and two agents run" eventually complete_cluster
    check "$1: status works" lab status
    check "$1: the URL serves the UI and the health report" serves
    check "$1: the URL refuses writes" read_only
    check "$1: traffic is encrypted, or the missing privilege is named" "${@:2}"
    check "$1: both routers are branches" eventually lists_branches
    check "$1: a backup to a relative path is valid" backs_up
    check "$1: the URL works after kill-primary" fails_over lab kill-primary
    check "$1: the URL still refuses writes" read_only
    check "$1: status works with two servers" lab status
    check "$1: rekey gives both routers a new key" rekeys lab rekey
    check "$1: start restores the cluster" restarts
    check "$1: down leaves nothing" stops
}
harmless() { # COMMAND...: each one works or gives a reason, and preserves everything that existed before.
    local command
    snapshot before
    # A running lab rewrites its own data and starts short-lived helper processes.
    [ -z "${live:-}" ] || sed -Ei -e "\#^($live/.*|/dev/shm)/#d" -e '/^[0-9]+ [^ ]+$/{/ksd|gm-agent/!d}' before
    for command; do
        attempt "$command" || { [ $? != 124 ] && grep -q 'lab: ' "$out"; } && preserved || { echo "# after '$command':"; show; return; }
    done
}
bystander() { tail -f /dev/null & eventually grep -qx tail "/proc/$!/comm"; }
survives_reboot() { # The lab's processes and namespaces are gone, and others have their IDs and names.
    local file
    cat "$dir"/*.pid | xargs kill -9 2> /dev/null
    eventually running 0 0 && ip -all netns delete && ip netns add qlab-ks1 && bystander || return
    for file in "$dir"/*.pid; do echo $! > "$file"; done
    attempt kill-primary
    attempt down
    kill -0 $! && ip netns exec qlab-ks1 true
}

nobody=(setpriv --reuid 65534 --regid 65534 --clear-groups)
exercise root encrypts
as=(setpriv --bounding-set '-net_admin,-sys_admin' --inh-caps -all)
snapshot before
check "root without capabilities, but with user namespaces: up works" start_lab
check "root without capabilities, but with user namespaces: down leaves nothing" stops
# The kernel refuses to create a user namespace inside a chroot, as a container's seccomp filter does.
confined=(unshare --mount sh -c 'mount --rbind / "$0" && exec chroot "$0" env -C "$PWD" "$@"' "$work/chroot")
as=("${confined[@]}" "${as[@]}") && exercise "root without capabilities" explains 'CAP_|namespace' 0
as=("${nobody[@]}") && exercise "user with namespaces" encrypts
as=("${confined[@]}" "${nobody[@]}") && exercise "user without namespaces" explains namespace 1
as=("${confined[@]}" "${nobody[@]}" --bounding-set '-net_admin,-sys_admin')
check "sudo is not suggested if root would lack the capabilities too" eval 'start_lab && explains namespace 0 && stops'
as=()

mkdir -p "$dir/ks1.data" && bystander
echo $! | tee "$dir"/{notes.txt,ksd1.conf,ksd1.pid,gm1.log,ks1.data/notes.txt} > /dev/null
check "the user's files with the lab's file names are preserved" harmless down kill-primary start up down
mkdir -p "$dir" && echo 'echo changed > /tmp/lab/notes.txt' > "$dir/lab.conf"
check "the user's lab.conf is preserved and not executed" harmless status down up down
reset_machine
ip netns add qlab-h2
check "the user's namespace with one of the lab's names is preserved" harmless down up down
reset_machine

install -d -m 700 -o 65534 /tmp/home
snapshot before
dir=/tmp/home/lab check "root starts a lab in a user's private home" start_lab
dir=/tmp/home/lab check "down removes that lab" stops
LC_ALL=C dir='/tmp/my prój (1)' check "a lab starts in a directory with special characters" start_lab
cp -a /tmp/my* /tmp/copy && dir=/tmp/copy lab down
check "down in a copy leaves the original running" complete_cluster
mv /tmp/my* /tmp/moved
LC_ALL=C dir=/tmp/moved check "down removes a lab that was moved" stops
reset_machine

check "a lab starts for the remaining checks" start_lab
echo notes | tee "$dir"/{notes.txt,notes.log,ksd1.conf.orig} > /dev/null
cluster_id() { get v1/cluster | json_test -r .cluster_id; }
first_cluster=$(cluster_id)
check "a second up works" start_lab
check "it creates a new cluster" different_value "$first_cluster" "$(cluster_id)"
live=/tmp/lab dir=/tmp/other check "a lab with the same name preserves the first" harmless down up kill-primary down
ip netns add qla-user
live=/tmp/lab dir=/tmp/la QUORATE_LAB=qla check "a lab with a similar name and a busy port preserves the first" harmless up down
check "Chromium shows the members at the printed URL" eventually renders
check "the lab can be driven through its namespaces and files" direct_commands
check "process IDs and namespace names reused after a reboot are left alone" survives_reboot
check "only the user's files remain" same_value "$(find "$dir" -mindepth 1 -printf '%P\n' | sort | xargs)" "ksd1.conf.orig notes.log notes.txt"
check_end
