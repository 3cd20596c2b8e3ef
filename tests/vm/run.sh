#!/usr/bin/env bash
# The XFRM data path on Debian's own kernels, in virtual machines without any hardware help (QEMU TCG), so that
# it runs anywhere: ksd, sites with the kernel's IPsec and others with the user data path, in namespaces inside.
#   tests/vm/run.sh [SUITE[@KERNEL]...]   scripts of tests/vm/guest, a machine for each; KERNEL: 6.1 (default), 6.12
# The default is the list in suites.txt. The programs come from the check preset, or from the directory "bin" or "fast" of QUORATE_BUILD if they
# have no sanitizers. A kernel's package is fetched once into build/vm-kernel; 6.12 is in bookworm-security.
# QUORATE_VM_IMAGES=DIR shares the initramfs between runs with the same programs.
# What a suite lays into $NETLAB_DIR/out comes back on a disk and is checked here (check_wire.sh).
# QUORATE_VM_LOG=FILE keeps the console of the last one, QUORATE_VM_OUT=DIR what it left.
# QUORATE_LONG=1 runs more suites, and their long forms. bench.sh, cost.sh, speed.sh and replay_speed.sh are run by their names alone.
# QUORATE_BASELINE=FILE names another gm-agent, which cost.sh and speed.sh then compare with. QUORATE_CASES selects their cases (guest/bench_lab.sh).
set -uo pipefail
cd "$(dirname "$(readlink -f "$0")")/../.."
. tests/vm/qemu.sh
. tests/lib/previous_release.sh
suites=("$@")
[ $# != 0 ] || mapfile -t suites < <(awk -v long="${QUORATE_LONG:-0}" '/^[^#]/ && (NF == 1 || long == 1) { print $1 }' tests/vm/suites.txt)
# In CPU seconds, so that a busy host cannot fail a suite. Most need about 60, setups.sh over 400, and the long form of rollover.sh about 1300.
limit_s=${QUORATE_VM_LIMIT_S:-$([ "${QUORATE_LONG:-0}" = 1 ] && echo 6000 || echo 1200)}
cache=build/vm-kernel
out_mb=256 # of the disk; sparse

fail() { echo "tests/vm: $*"; echo "0 passed, 1 failed"; exit 1; }

for tool in qemu-system-x86_64 busybox cpio depmod iperf3 nft tshark; do
    command -v "$tool" >/dev/null || fail "$tool is missing (deploy/install-deps)"
done

# The newest package of a series, as the metapackage names it.
package_of() {
    apt-cache show "linux-image-$1-cloud-amd64" linux-image-cloud-amd64 2> /dev/null | awk -v series="$1" '
        $1 == "Version:" { hit = index($2, series ".") == 1 }
        $1 == "Depends:" && hit { print $2; exit }'
}
fetch_kernel() ( # SERIES
    flock 8 # others run beside this one
    [ ! -e "$cache/$1/ready" ] || exit 0
    package=$(package_of "$1")
    [ -n "$package" ] || exit 1
    rm -rf "${cache:?}/$1" && mkdir -p "$cache/$1"
    cd "$cache/$1" && apt-get download -qq "$package" 2>/dev/null && dpkg -x "$package"_*.deb root && rm -f ./*.deb && touch ready
) 8> $cache.lock

programs=${QUORATE_BUILD:-build/check}/bin
[ -d "$programs" ] || programs=${programs%/bin}/fast
mkdir -p build
if [[ -z ${QUORATE_BUILD:-} || ! -x $programs/ksctl || $(ldd "$programs/ksctl") = *libasan* ]]; then
    . deploy/lib/build.sh
    build_preset check ksd gm-agent ksctl || fail "the build failed"
    programs=$PWD/build/check/bin
fi

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
images=${QUORATE_VM_IMAGES:-$work/images}
mkdir -p "$images" "$work/tools"
passed=0
failed=0

build_tools() {
    local tool static
    for tool in tests/vm/*.c; do
        static=()
        [ "$tool" != tests/vm/netns_exec.c ] || static=(-static)
        gcc -O1 -Wall -Werror "${static[@]}" "$tool" -o "$work/tools/$(basename "$tool" .c)" || return
    done
    gcc -O1 -Wall -Werror -shared -fPIC tests/vm/preload/clock_pause.c -o "$work/tools/clock_pause.so" || return
    [ -z "${QUORATE_BASELINE:-}" ] || cp "$QUORATE_BASELINE" "$work/tools/gm-agent-baseline"
}

prepare() { # SERIES: its kernel and its initramfs, once
    flock 9
    [ ! -e "$images/$1.cpio" ] || return 0
    fetch_kernel "$1" || { echo "tests/vm: no kernel $1 can be fetched (run apt-get update, with bookworm-security among the sources)"; return 1; }
    build_tools && bash tests/vm/initramfs.sh "$cache/$1/root" "$images/new" "$programs"/{ksd,gm-agent,ksctl} "$work"/tools/* &&
        mv "$images/new" "$images/$1.cpio" || { echo "tests/vm: no initramfs for $1"; return 1; }
} 9< "$images"

ipsec_mb_archive() { (cd / && find usr/lib{,/x86_64-linux-gnu{,/libIPSec_MB.so.*}} -prune | cpio -o -H newc --quiet); }
bird_archive() { { command -v bird; ldd "$(command -v bird)" | awk '$2 == "=>" { print $3 }'; } | cut -c 2- | cpio -D / -o -L -H newc --quiet; }

count() { # FILE: adds what its last line says
    local result
    result=$(grep -aE '^[0-9]+ passed, [0-9]+ failed$' "$1" | tail -n 1)
    [ -n "$result" ] || return 1
    passed=$((passed + $(echo "$result" | awk '{ print $1 }')))
    failed=$((failed + $(echo "$result" | awk '{ print $3 }')))
}

cpu_s() { awk '{ print int(($16 + $17) / 100) }' "/proc/$$/stat"; } # of what has ended: about what a quiet machine needs
boot() { # boot SUITE KERNEL: adds to the counts
    local console=${QUORATE_VM_LOG:-$work/console} out=${QUORATE_VM_OUT:-$work/out} began=$SECONDS cpu_began
    local enroller=$programs VM_CPUS=1
    cpu_began=$(cpu_s)
    prepare "$2" || return 1
    rm -rf "$work/suite" && mkdir "$work/suite"
    cp deploy/netlab.sh tests/lib/{check,router_setups,routed_setups,interface_setups,vxlan}.sh tests/vm/guest/{lib,shaken,bench_lab}.sh docs/network/{firewall,vxlan}.md "$work/suite/"
    cp "tests/vm/guest/$1" "$work/suite/run.sh" || return 1
    case $1 in
    clocks.sh | restore.sh) cp deploy/container/group.conf "$work/suite/" ;;
    cores.sh) VM_CPUS=2 ;;
    live_wan.sh) cp tests/lib/live_wan.sh "$work/suite/" ;;
    outage.sh) cp tests/lib/outage.sh deploy/config/ksd.conf "$work/suite/" ;;
    routing.sh) cp docs/network/dynamic-routing.md "$work/suite/" ;;
    upgrade.sh)
        git cat-file -e "$PREVIOUS_RELEASE" 2> /dev/null || { echo "SKIPPED: commit $PREVIOUS_RELEASE is missing from this clone"; return 0; }
        enroller=$(tests/lib/released.sh) && install -s "$enroller/gm-agent" "$work/suite/gm-agent-released" || return 1
        install -s "$enroller/ksd" "$work/suite/ksd-released" || return 1
        ;;
    esac
    ! grep -q /suite/sites.sh "$work/suite/run.sh" || tests/vm/sites_files.sh "$enroller" "$work/suite" || return 1
    printf "%s\n" "QUORATE_LONG=${QUORATE_LONG:-0}" "SEED=${SEED:-}" "ROUNDS=${ROUNDS:-}" "CIPHER=${CIPHER:-}" > "$work/suite/environment" # the last three: firewall.sh
    for name in "${!SETUPS_@}" "${!TWO_ROUTERS_@}" "${!ANTI_REPLAY_@}" "${!QUORATE_CASES@}"; do printf '%s=%q\n' "$name" "${!name}"; done >> "$work/suite/environment"
    cp "$images/$2.cpio" "$work/init.cpio"
    (cd "$work" && find suite | cpio -o -H newc --quiet >> init.cpio)
    [ "$1" != two_routers.sh ] || tests/vm/two_routers_files.sh >> "$work/init.cpio" || return 1
    [[ $1 != setups.sh && $1 != routing.sh ]] || bird_archive >> "$work/init.cpio" || return 1
    [ "$1" != recipes.sh ] || tests/vm/recipes_files.sh >> "$work/init.cpio" || return 1
    [ "$1" != engines.sh ] || ipsec_mb_archive >> "$work/init.cpio" || return 1
    rm -f "$work/disk" && truncate -s ${out_mb}M "$work/disk"
    vm_boot "$limit_s" "$cache/$2/root" "$work/init.cpio" '' -m 1024 -drive "file=$work/disk,format=raw,if=virtio" |
        tee "$console" | sed -uE 's/^([0-9]+ passed, [0-9]+ failed)$/suite: \1/'
    count "$console" || { echo "NOT OK - $1 did not come to its end"; return 1; }
    rm -rf "$out" && mkdir "$out"
    if tar -xf "$work/disk" -C "$out" 2>/dev/null && [ -e "$out/wire.pcap" ]; then
        bash tests/vm/check_wire.sh "$out" > "$work/wire"
        sed -E 's/^([0-9]+ passed, [0-9]+ failed)$/wire: \1/' "$work/wire"
        count "$work/wire" || return 1
    fi
    echo "took $((SECONDS - began)) s, $(($(cpu_s) - cpu_began)) s of a processor"
}

main() {
    for suite in "${suites[@]}"; do
        kernel=6.1
        [ "${suite%@*}" = "$suite" ] || kernel=${suite#*@}
        echo "== ${suite%@*} on $kernel"
        boot "${suite%@*}" "$kernel" || failed=$((failed + 1))
    done
    echo "$passed passed, $failed failed"
    [ "$failed" = 0 ]
}
if [ "${1:-}" = --prepare ]; then fetch_kernel 6.1 && echo "$programs"; exit; fi # for tests/e2e/packaging/services.sh: the last line is where they are
main; exit
