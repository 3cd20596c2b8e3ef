#!/usr/bin/env bash
# Follows the manual from enrolment through certificates to a restore on empty machines, with easy-rsa and the packaged units.
# The scenario is tests/vm/lifecycle/scenario.sh, and the CA does its work beforehand. A container often cannot lock memory,
# so QUORATE_LONG=1 runs the scenario in a virtual machine, which requires locked memory and uses kernel IPsec.
set -u
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../.." && pwd)
. "$root/tests/lib/check.sh"
. "$root/tests/lib/debian_base.sh"
. "$root/tests/lib/debian_boot.sh"
. "$root/tests/lib/debian_machine.sh"
. "$root/tests/lib/manual.sh"
. "$root/tests/vm/qemu.sh"
[ "$(id -u)" = 0 ] || skip "needs root"
cd "$root" || exit 1
for tool in debootstrap busybox make-cadir; do command -v $tool > /dev/null || skip "$tool is not installed"; done
programs=${QUORATE_BIN:-$root/build/check/bin}
work=$(mktemp -d)
tree=$work/tree
trap 'debian_halt; umount -l "$tree/proc" 2> /dev/null; rm -rf --one-file-system "$work"' EXIT
trap 'exit 1' INT TERM
finish() {
    [ "$failed" = 0 ] || tail -n 200 "$work"/*.log
    check_end
}

# step TEXT FUNCTION: runs the function until a command fails. As an argument of "require", it would ignore "set -e".
step() {
    (set -e && "$2") > "$work/step.log" 2>&1
    require "$1" [ $? = 0 ]
}

easy_rsa() { eval "$(console_commands policy/easy-rsa "$1" | sed "${2:-}")"; } # HEADING [SED_SCRIPT]
issue() { # NAME ADDRESS PROFILE [SED_SCRIPT]
    local rename="s/ks1.example/${1%-*}.example/; s/ ks1/ $1/g; s/10.1.11.2/$2/"
    eval "$(grep -m 1 -o 'openssl req .*' "$root/docs/policy/certificates.md" | sed "$rename")"
    easy_rsa 'Sign a request' "$rename; s/ server / $3 /; ${4:-}"
    cp "$1.key" "pki/issued/$1.crt" "$tree/ca/"
}
make_crl() { # NAME REVOKED...
    local name
    for name in "${@:2}"; do easy_rsa 'Revoke a certificate' "s/gm1/$name/"; done
    sleep 1 # These CRLs have no number, so only the time of issue orders them.
    easy_rsa 'Publish the CRL'
    cp pki/crl.pem "$tree/ca/$1.crl"
}
run_ca() {
    local n no_usage='s/^EASYRSA.*IKE. //' no_address='s/--subject-alt-name=[^ ]*//'
    export EASYRSA_BATCH=1
    mkdir "$tree/ca"
    cd "$work" || return
    easy_rsa 'Create the CA'
    cp pki/ca.crt "$tree/ca/"
    issue ks1-default 10.1.11.2 server "$no_usage; $no_address"
    issue ks1-unaddressed 10.1.11.2 server 's/IP:[^ ]*/DNS:ks1.example.net/'
    issue gm1-default 10.1.13.2 client "$no_usage; $no_address"
    issue ks1 10.1.11.2 server
    issue ks2 10.1.12.2 server
    issue ks3 10.1.21.2 server
    for n in 1 2 3; do issue gm$n "10.1.$((12 + n)).2" client; done
    make_crl empty
    issue ks1-renewed 10.1.11.2 server
    issue gm1-renewed 10.1.13.2 client
    make_crl renewed ks1 gm1
    make_crl revoked gm3
}

# The files and maintainer scripts of the packages. package.sh tests the package build itself.
install_product() {
    local name
    install -s "$programs"/{ksd,gm-agent} "$tree/usr/sbin/"
    install -s "$programs/ksctl" "$tree/usr/bin/"
    install deploy/quorate-timer "$tree/usr/sbin/"
    cp deploy/systemd/*.{service,timer} "$tree/lib/systemd/system/"
    cp deploy/debian/default/* "$tree/etc/default/"
    for name in server gm-agent; do unshare -n chroot "$tree" sh -s configure < deploy/debian/quorate-$name.postinst; done
}

install_scenario() {
    mkdir -p "$tree"/{suite,lib/modules}
    cp -r docs deploy/netlab.sh tests/lib/{check,debian_boot,manual}.sh tests/vm/guest/lib.sh tests/vm/lifecycle/scenario.sh "$tree/suite/"
    echo "QUORATE_LONG=${QUORATE_LONG:-0}" > "$tree/suite/environment"
    install "$(command -v busybox)" "$tree/usr/bin/"
    gcc -O1 -static tests/vm/netns_exec.c -o "$tree/usr/bin/netns_exec"
    # Nine machines boot, so they start nothing but the journal.
    rm -rf "$tree"/{etc,lib}/systemd/system/*.wants "$tree"/lib/systemd/system-generators/*
    ln -s /lib/systemd/system/multi-user.target "$tree/etc/systemd/system/default.target"
    systemctl --root "$tree" add-wants sysinit.target systemd-journald.service
    : > "$tree/etc/resolv.conf"
}

run_in_vm() {
    local kernel=build/vm-kernel/6.1/root
    tests/vm/run.sh --prepare || return
    install tests/vm/lifecycle/init.sh "$tree/init"
    cp -r "$kernel"/lib/modules/* "$tree/lib/modules/"
    find "$tree"/lib/modules/*/kernel/{drivers,fs} -type f ! -name veth.ko ! -name tun.ko ! -name overlay.ko -delete
    depmod -b "$tree" "$(basename "$kernel"/lib/modules/*)"
    (cd "$tree" && find . -xdev | cpio -o -H newc --quiet) > "$work/init.cpio"
    vm_boot "${QUORATE_VM_LIMIT_S:-1200}" "$kernel" "$work/init.cpio" '' -m 1800
}

require "a Debian with systemd" debian_machine
step "easy-rsa issues the certificates and CRLs" run_ca
step "the product is installed" install_product
step "the scenario is installed" install_scenario

run=(run_in_vm)
if [ "${QUORATE_LONG:-0}" != 1 ]; then
    debian_boot "$tree" "$work/boot.log" || skip "systemd cannot run here"
    run=(booted bash /suite/scenario.sh)
fi
"${run[@]}" 2>&1 | tee "$work/console.log" | grep --line-buffered -E '^(ok|NOT OK|#)'
require "the scenario comes to its end" read -r guest_passed _ guest_failed _ < <(grep -aE '^[0-9]+ passed, [0-9]+ failed$' "$work/console.log")
passed=$((passed + guest_passed)) failed=$((failed + guest_failed))
finish
