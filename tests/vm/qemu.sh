# shellcheck shell=bash
# Starts the emulated machines of tests/vm/run.sh and tests/e2e/packaging/services.sh. Sourced.

# vm_boot CPU_LIMIT_S KERNEL_ROOT INITRD KERNEL_PARAMETERS QEMU_OPTION...: prints the console until the machine powers off.
# VM_CPUS sets the number of CPUs; the default is 1.
vm_boot() {
    # With cmpxchg16b, QEMU 7.2 occasionally corrupts the flags and the guest's allocator panics.
    # With erms or fsrm, the guest copies and clears memory by "rep movsb" and "rep stosb", which QEMU emulates byte by byte.
    local cpu=max,-cx16,la57=off,-erms,-fsrm
    local parameters="console=ttyS0 quiet loglevel=3 panic=-1 random.trust_cpu=on no_timer_check"
    # Hardening and self-tests of the guest kernel are expensive to emulate.
    parameters+=" mitigations=off norandmaps nokaslr init_on_alloc=0 cryptomgr.notests=1"
    # Calibrating the APIC timer and /dev/hpet takes six CPU seconds of busy waiting. The kernel uses the HPET as its timer instead.
    parameters+=" noapictimer initcall_blacklist=hpet_init,hpet_late_init"
    # With -icount the guest's clock advances by 2 ns per instruction and skips idle time, so host load does not affect what a suite measures.
    local icount=${QUORATE_VM_ICOUNT--icount shift=1,sleep=off} cpus=${VM_CPUS:-1}
    [ "$cpus" = 1 ] || icount='' # With it, the CPUs would take turns on one thread.
    # shellcheck disable=SC2086
    prlimit --cpu="$1" nice -n $(($(nice) > 0 || cpus > 1 ? 0 : 10)) qemu-system-x86_64 -accel tcg $icount -rtc clock=vm -cpu $cpu -smp "$cpus" \
        -nodefaults -no-user-config -display none -serial stdio -no-reboot \
        -kernel "$2"/boot/vmlinuz-* -initrd "$3" -append "$parameters $4" "${@:5}" < /dev/null 2>&1 | stdbuf -oL tr -d '\r'
}
