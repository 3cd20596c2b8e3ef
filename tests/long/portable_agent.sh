#!/usr/bin/env bash
# The portable agent's tarball under OpenRC, in a root with BusyBox and neither systemd nor Bash. The router forwards by itself,
# so any moment without the agent's rules shows as cleartext on the WAN. A second root boots with Debian's own init scripts.
# The root has glibc 2.34 if QUORATE_GLIBC names a directory with those libraries, or if micromamba can fetch them from conda-forge.
# shellcheck disable=SC2016,SC2317 # Scripts are expanded in the root, and functions are called through "check".
set -u
E2E=qrc
. "$(dirname "$0")/../lib/e2e.sh"
. "$root/tests/lib/debian_base.sh"
. "$root/tests/lib/release.sh"
[ "$(id -u)" = 0 ] || skip "needs root"
dir=$NETLAB_DIR tree=$NETLAB_DIR/root
halt() { netlab_stop init KILL 2> /dev/null; }
trap 'halt; netlab_down; rm -rf --one-file-system "$dir"' EXIT
trap 'exit 1' INT TERM
finish() { halt; cp "$tree/var/log/gm-agent.log" "$dir/gm1.log" 2> /dev/null; e2e_end; }
guide() { code_block docs/install/other-linux.md "$@"; }

# ---- The check that is part of the build ----

is_rejected() { ! "$root/deploy/portable/check-binary" "$1" 2> "$dir/rejected" && grep -q "$2" "$dir/rejected"; } # PROGRAM REASON
check_binary_checks() {
    gcc -x c -o "$dir/new-symbol" - <<< 'unsigned arc4random(void); int main(void) { return arc4random(); }'
    gcc -x c -o "$dir/new-library" - -ljansson <<< 'void *json_null(void); int main(void) { return !json_null(); }'
    check "the build rejects a symbol of glibc 2.36" is_rejected "$dir/new-symbol" 'GLIBC_2.36 (arc4random)'
    check "the build rejects another library" is_rejected "$dir/new-library" 'the library libjansson'
}

# ---- The root ----

service() { # NAME RUNLEVEL DEPENDENCIES COMMANDS
    printf '%s\n' '#!/sbin/openrc-run' "depend() { $3; }" "start() { $4; }" > "$tree/etc/init.d/$1"
    chmod 755 "$tree/etc/init.d/$1"
    ln -s "/etc/init.d/$1" "$tree/etc/runlevels/$2/"
}

# Takes only OpenRC, BusyBox, nft and shared libraries from Debian 12. The services have the dependencies that are usual
# on OpenRC systems. Their names alone would start the network before the agent, and the others after it.
make_root() {
    local debian=$dir/debian
    debian_unpack "$dir/apt" bookworm amd64 "$debian" openrc busybox-static nftables libssl3 libcap-ng0 libseccomp2 || return
    mkdir -p "$tree"/{bin,sbin,lib,usr/{bin,sbin},proc,sys,dev,tmp,run,root,var/{lib,log},etc/{init.d,insserv.conf.d,runlevels/{sysinit,boot,default,shutdown}}}
    cp -a "$debian"/lib/x86_64-linux-gnu/*.so* "$debian/lib/rc" "$tree/lib/"
    cp -a "$debian"/sbin/{openrc,openrc-run,rc-*,supervise-daemon,nft} "$tree/sbin/"
    cp "$debian/bin/busybox" "$tree/bin/" && chroot "$tree" /bin/busybox --install -s /bin || return
    ln -s lib "$tree/lib64" && ln -s ../run "$tree/var/run"
    echo 'root:x:0:0::/root:/bin/sh' > "$tree/etc/passwd"
    printf '%s\n' root:x:0: uucp:x:10: > "$tree/etc/group"
    touch "$tree"/etc/{fstab,insserv.conf}
    printf '%s\n' 'rc_sys=lxc' 'rc_cgroup_mode=none' > "$tree/etc/rc.conf"
    printf '%s\n' '::sysinit:/sbin/openrc sysinit' '::sysinit:/sbin/openrc boot' '::wait:/sbin/openrc default' '::once:/bin/touch /run/booted' \
        > "$tree/etc/inittab"
    service localmount boot : :
    service sysctl boot : 'echo 1 > /proc/sys/net/ipv4/ip_forward'
    service nftables boot 'provide firewall' 'nft flush ruleset'
    echo 'stop() { nft flush ruleset; }' >> "$tree/etc/init.d/nftables"
    service addresses boot 'provide net' 'nft list tables > /run/tables; ip link set lan0 up'
    cp "$dir"/portable/*_amd64.tar.gz "$tree/root/"
}

# Debian's packages fill the runlevels. BusyBox is only the first process, with the inittab of the other root.
make_debian_root() {
    local first=$tree
    tree=$dir/debian-root
    debian_tar bookworm "$roots/bookworm.tar" && mkdir "$tree" && tar -C "$tree" -xf "$roots/bookworm.tar" || return
    cp /etc/resolv.conf /etc/hosts "$tree/etc/"
    printf '%s\n' '#!/bin/sh' 'exit 101' | install /dev/stdin "$tree/usr/sbin/policy-rc.d"
    DEBIAN_FRONTEND=noninteractive chroot "$tree" sh -c 'apt-get update && apt-get install -y --no-install-recommends \
        openrc initscripts ifupdown procps netfilter-persistent nftables libssl3' > "$dir/output" 2>&1 || { tail "$dir/output"; return 1; }
    cp "$first/bin/busybox" "$tree/bin/init" && cp "$first/etc/inittab" "$tree/etc/" && cp "$dir"/portable/*_amd64.tar.gz "$tree/root/" || return
    rm -rf "$tree"/{etc,usr/lib}/sysctl.d # Their settings would apply to this machine's kernel.
    echo net.ipv4.ip_forward=1 > "$tree/etc/sysctl.conf"
    ln -s /bin/true "$tree/sbin/hostname" # The boot cannot set the host name, and the mount scripts require that step.
    printf '%s\n' 'auto lan0' 'iface lan0 inet manual' 'pre-up nft list tables > /run/tables' > "$tree/etc/network/interfaces"
}

use_old_glibc() {
    local glibc=${QUORATE_GLIBC:-$roots/glibc-2.34/x86_64-conda-linux-gnu/sysroot/lib64}
    [[ -d $glibc || -n ${QUORATE_GLIBC:-} ]] ||
        micromamba create -q -y -p "$roots/glibc-2.34" -c conda-forge sysroot_linux-64=2.34 > /dev/null 2>&1 || return
    cp --remove-destination "$glibc"/*.so.* "$tree/lib/"
}

inside() { # SCRIPT
    nsenter -t "$(pgrep -P "$(< "$dir/init.pid")")" -m -n -p -r -w /bin/env -i PATH=/usr/sbin:/sbin:/bin /bin/sh -ec "cd /root; $1" < /dev/null
}
run() { inside "$1" > "$dir/output" 2>&1 || { sed 's/^/# /' "$dir/output"; return 1; }; }
fails() { ! inside "$1" > "$dir/output" 2>&1 && grep -q -- "$2" "$dir/output"; } # SCRIPT MESSAGE

# A new network namespace is what a reboot leaves of the rules, routes and keys. Init scripts lack the capabilities to change this machine.
boot() {
    halt
    ip netns del "$(netlab_ns gm1)"
    ip -n "$(netlab_ns wan)" link del gm1 2> /dev/null
    ip -n "$(netlab_ns h1)" link del eth0 2> /dev/null
    netlab_namespace gm1
    netlab_link wan gm1 10.1.13.1/24 gm1 wan0 10.1.13.2/24
    netlab_link gm1 lan0 192.168.13.1/24 h1 eth0 192.168.13.10/24
    netlab_in wan ip route add 192.168.13.0/24 via 10.1.13.2
    netlab_in gm1 ip route add default via 10.1.13.1
    netlab_in gm1 ip link set lan0 down
    netlab_in h1 ip route add default via 192.168.13.1
    netlab_in h1 ip neigh add 192.168.13.1 dev eth0 lladdr "$(netlab_in gm1 cat /sys/class/net/lan0/address)"
    "$@" || return
    netlab_start init gm1 unshare --mount --pid --uts --ipc --fork --kill-child sh -ec 'cd "$0"
        mount -t proc proc proc; mount -t sysfs sysfs sys; mount -t tmpfs -o mode=755 tmpfs run; mount -t tmpfs -o mode=755 tmpfs dev
        mkdir dev/net; mknod -m 666 dev/null c 1 3; mknod -m 666 dev/urandom c 1 9; mknod -m 666 dev/net/tun c 10 200
        exec setpriv --bounding-set=-sys_admin,-sys_module,-sys_time,-syslog env -i "$(command -v chroot)" . /bin/init' "$tree"
    netlab_wait 30 inside 'test -e /run/booted'
}

# ---- The agent ----

agent_pid() { inside 'cat /run/openrc/options/gm-agent/child_pid'; }
is_other_agent() { different_value "$(agent_pid)" "$1"; }
restarts_without_leak() { # SCRIPT, in which $agent is the agent's process
    local agent
    agent=$(agent_pid) && run "agent=$agent; $1" && netlab_wait 10 is_other_agent "$agent" && encrypts_without_leak 1
}
is_confined() {
    inside "cat /proc/$(agent_pid)/status" > "$dir/status"
    local held needed=$((1 << 10 | 1 << 12 | 1 << 13)) # CAP_NET_BIND_SERVICE, CAP_NET_ADMIN and CAP_NET_RAW
    held=$(awk '$1 == "CapPrm:" { print $2 }' "$dir/status")
    [[ -n $held && $((0x$held & ~needed)) = 0 ]] && grep -qP '^Seccomp:\t2' "$dir/status"
}
is_closed() { ! pings > /dev/null && ! sees_cleartext 1; }
install_and_enrol() { # RUNLEVEL
    local start="rc-update add gm-agent $1 && rc-service gm-agent start"
    require "guide: install the tarball" run "$(guide "Install the tarball")"
    check "the installer names the runlevel $1" grep -qF "$start" "$dir/output"
    require "the branch enrols" run "gm-agent enrol --server 10.1.11.2 --token $(netlab_ksctl 1 enrol token G1 10.1.13.2 2> /dev/null)"
    check "the enrolment prints the same command" grep -qF "Start the agent: $start" "$dir/output"
    require "that command starts the service" run "$start"
    require "the sites reach each other" netlab_wait 30 pings
}
stop_watching() { netlab_stop stream1; netlab_stop wire1; }

require "the portable agent builds" portable_build "$dir/portable"
check_binary_checks
require "a root with BusyBox and OpenRC" make_root
if use_old_glibc; then
    require "the root has glibc 2.34" grep -q 'version 2\.34' <(chroot "$tree" /lib/libc.so.6)
else
    echo "SKIPPED: glibc 2.34, which needs micromamba or QUORATE_GLIBC"
fi

netlab_up 2 1
netlab_psk > /dev/null
require "a key server runs" netlab_cluster 1
netlab_gm_conf 2 10.1.11.2
netlab_start_gm 2
require "the branch boots" boot true
install_and_enrol boot
check "the agent has only network capabilities, and runs under seccomp" is_confined
echo "# $(stat -c %s "$tree/usr/sbin/gm-agent") bytes, $(grep VmRSS "$dir/status" | xargs)"

require "the WAN is watched" watch_wan 1
check "the WAN carries only ESP" encrypts_without_leak 1
netlab_wait 10 netlab_ksctl 1 rekey G1
check "a rekey arrives" netlab_wait 20 grep -q GM_RECV_REKEY "$tree/var/log/gm-agent.log"
check "a restart leaks nothing" restarts_without_leak 'rc-service gm-agent restart'
check "a reload leaks nothing" restarts_without_leak 'rc-service gm-agent reload'
check "SIGTERM and the respawn leak nothing" restarts_without_leak 'kill -TERM $agent'
check "a crash and the respawn leak nothing" restarts_without_leak 'kill -KILL $agent'
check "an upgrade leaks nothing" restarts_without_leak "$(guide "Install the tarball")"

agent=$(agent_pid)
echo nonsense >> "$tree/etc/quorate/gm-agent.conf"
check "a reload rejects an invalid configuration" fails 'rc-service gm-agent reload' 'syntax error'
check "so does an upgrade" fails "$(guide "Install the tarball")" 'nothing was changed'
check "the agent keeps running" same_value "$(agent_pid)" "$agent"
stop_watching
require "the branch boots with that configuration" boot watch_wan 1
check "it stays closed" is_closed
sed -i '$d' "$tree/etc/quorate/gm-agent.conf"
check "the service starts once the file is corrected" run 'rc-service gm-agent start'
check "traffic resumes without a leak" encrypts_without_leak 1

stop_watching
require "the branch boots again" boot watch_wan 1
check "the fail-close rules were in place before the network started" inside 'test -s /run/tables'
check "traffic resumes without a command or a leak" encrypts_without_leak 1
check "the service stops" run 'rc-service gm-agent stop; ! pidof gm-agent'
check "the branch is closed" netlab_wait 40 is_closed
check "it still forwards other traffic" inside 'grep -qx 1 /proc/sys/net/ipv4/ip_forward'
check "the service starts again" run 'rc-service gm-agent start'
check "nothing has leaked" encrypts_without_leak 1

# Policy routing bypasses the agent's routes, so only the guard stops this traffic.
netlab_in gm1 ip route add default via 10.1.13.1 table 100
netlab_in gm1 ip rule add iif lan0 lookup 100 pref 1000
check "a shutdown stops the agent and flushes the firewall" run 'openrc shutdown; test -z "$(pidof gm-agent; nft list tables)"'
check "the branch stays closed" is_closed
stop_watching
require "the branch boots after the shutdown" boot watch_wan 1
check "traffic resumes after the shutdown" encrypts_without_leak 1

check "the agent is removed" run './quorate-gm-agent-*/install --remove; ! pidof gm-agent'
check "only its configuration, state and log remain" output_lacks '^/(?!etc/quorate/|var/)' \
    inside 'find /etc /usr /var -path "*gm-agent*"'
check "the router forwards as before, and the capture shows cleartext" netlab_wait 10 sees_cleartext 1

stop_watching
halt
require "a Debian root with OpenRC" make_debian_root
require "Debian boots" boot true
install_and_enrol sysinit
require "Debian boots with the agent" boot watch_wan 1
check "Debian's services and the agent have started" run 'cd /run/openrc/started; ls mountall.sh procps networking bootmisc.sh gm-agent'
check "the fail-close rules were in place before ifup" inside 'test -s /run/tables'
check "traffic resumes on Debian without a leak" encrypts_without_leak 1
check "the order has no dependency loop" output_lacks '(?i)loop' inside 'rc-update -u 2>&1'
stop_watching
echo nonsense >> "$tree/etc/quorate/gm-agent.conf"
require "Debian boots with an invalid configuration" boot watch_wan 1
check "it stays closed, although procps enables forwarding" is_closed
finish
