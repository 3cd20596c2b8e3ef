#!/bin/bash
# The first process of the virtual machine of tests/e2e/packaging/lifecycle.sh.
export PATH=/usr/sbin:/usr/bin
if [ "${1:-}" != moved ]; then # pivot_root, which starts each machine, does not work from the initial root file system.
    mount --bind / /mnt && cd /mnt && mount --move . / && exec chroot . /init moved
fi
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t cgroup2 cgroup2 /sys/fs/cgroup
mount -t devtmpfs devtmpfs /dev
mount -t tmpfs tmpfs /run
mount -t tmpfs tmpfs /tmp
ln -s /proc/self/fd /dev/fd
bash /suite/scenario.sh
busybox poweroff -f
