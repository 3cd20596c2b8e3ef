# shellcheck shell=bash
# debian_boot.sh - a Debian tree with systemd as its first process, in namespaces of its own: services run as on a machine, with a journal.
# Sourced; needs root. Unless it joins a network namespace, it has only a loopback interface.
boot_cgroup=
boot_pid= # of unshare

# debian_boot TREE LOG [NETNS]: false where this machine lets nobody make a cgroup, or systemd does not come up.
debian_boot() {
    local tree=$1 base network=(unshare --net)
    [ -z "${3:-}" ] || network=(nsenter "--net=/run/netns/$3" unshare)
    base=$(awk '$3 == "cgroup2" { print $2; exit }' /proc/mounts)
    [ -n "$base" ] && mkdir "$base/quorate-boot-$$${3:+-$3}" 2> /dev/null || return 1
    boot_cgroup=$base/quorate-boot-$$${3:+-$3}
    (
        echo "$BASHPID" > "$boot_cgroup/cgroup.procs"
        exec "${network[@]}" --mount --pid --fork --kill-child --cgroup --uts --ipc --propagation private bash -s "$tree"
    ) > "$2" 2>&1 <<'BOOT' &
set -e
cd "$1" && mount --bind . . && cd "$1"
mount -t proc proc proc
mount -t sysfs sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
mount -t tmpfs -o mode=755 tmpfs run
mount -t tmpfs tmpfs tmp
mount -t tmpfs -o mode=755 tmpfs dev
mkdir dev/net
while read -r name major minor; do mknod -m 666 "dev/$name" c "$major" "$minor"; done <<'NODES'
null 1 3
zero 1 5
full 1 7
random 1 8
urandom 1 9
tty 5 0
net/tun 10 200
NODES
ln -s /proc/self/fd dev/fd
ln -s pts/ptmx dev/ptmx
mkdir dev/pts dev/shm .before
mount -t devpts devpts dev/pts
mount -t tmpfs tmpfs dev/shm
pivot_root . .before
umount -l /.before
rmdir /.before
mount --make-rshared / # credentials come into a service's view that way
exec env -i container=test PATH=/usr/sbin:/usr/bin:/sbin:/bin /lib/systemd/systemd --log-target=journal --show-status=false < /dev/null
BOOT
    boot_pid=$!
    local end=$((SECONDS + 60))
    until booted systemctl is-system-running 2> /dev/null | grep -Eq 'running|degraded'; do
        [ $SECONDS -lt $end ] && kill -0 "$boot_pid" 2> /dev/null || return 1
        sleep 0.2
    done
    booted ip link set lo up
}

# booted COMMAND...: there.
booted() {
    local first
    first=$(pgrep -P "$boot_pid") && [ -n "$first" ] || return 1
    nsenter -t "$first" -m -p -C -u -i -n -r -w env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin DEBIAN_FRONTEND=noninteractive SYSTEMD_PAGER= LC_ALL=C "$@"
}

debian_halt() {
    [ -n "$boot_pid" ] && kill -KILL "$boot_pid" 2> /dev/null && wait "$boot_pid" 2> /dev/null
    boot_pid=
    local end=$((SECONDS + 10))
    while [ -n "$boot_cgroup" ] && [ -d "$boot_cgroup" ] && [ $SECONDS -lt $end ]; do
        find "$boot_cgroup" -depth -type d -exec rmdir {} + 2> /dev/null || sleep 0.1
    done
    boot_cgroup=
}
