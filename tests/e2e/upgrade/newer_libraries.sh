#!/usr/bin/env bash
# The daemons on Debian 13's libuv, OpenSSL and glibc, whichever release they were built on. Two key servers
# and one member use those libraries; the third key server and the other member use this machine's. Then those
# three run with only the FIPS provider, and the other member without intel-ipsec-mb.
set -u
# shellcheck disable=SC2034
E2E=qnew
# shellcheck source=tests/lib/e2e.sh
. "$(dirname "${BASH_SOURCE[0]}")/../../lib/e2e.sh"
. "$root/tests/lib/debian_base.sh"
tree=$root/build/trixie-openssl
libraries=$tree/usr/lib/$(gcc -print-multiarch)
P256=23 X25519=29 X25519MLKEM768=4588

fetch() {
    [ -d "$tree" ] && return
    debian_unpack "$NETLAB_DIR/apt" trixie "$(dpkg --print-architecture)" "$tree.$$" libuv1t64 openssl openssl-provider-fips &&
        mv -T "$tree.$$" "$tree"
}
require "Debian 13's libraries are unpacked" fetch
require "that libuv uses io_uring" grep -qa io_uring_enter "$libraries/libuv.so.1"

NETLAB_BIN=$NETLAB_DIR/bin
mkdir "$NETLAB_BIN"
for program in ksd gm-agent ksctl; do
    cat > "$NETLAB_BIN/$program" <<WRAPPER
#!/bin/sh
case "\$*" in
*/ksd[12].conf* | */gm1.conf) exec "$libraries"/ld-linux*.so.? --library-path "$libraries" "$QUORATE_BIN/$program" "\$@" ;;
*) exec "$QUORATE_BIN/$program" "\$@" ;;
esac
WRAPPER
    chmod +x "$NETLAB_BIN/$program"
done

netlab_up 2 3
netlab_psk > /dev/null
(umask 077 && openssl rand -hex 32 > "$NETLAB_DIR/backup.key")
netlab_capture tls wan any 'tcp port 8481'
require "three key servers form a cluster" netlab_cluster 3
netlab_members_of_three
for n in 1 2; do require "gm$n registers" netlab_wait 30 netlab_registered $n; done
check "the branches exchange traffic" netlab_wait 10 netlab_in h1 ping -c 1 -W 1 192.168.14.10

filters() { awk '$1 == "Seccomp_filters:" { print $2 }' "/proc/$1/status"; }
for name in ksd1 gm1; do
    pid=$(cat "$NETLAB_DIR/$name.pid")
    check "$name runs on the newer libuv" grep -qF "$libraries/libuv.so" "/proc/$pid/maps"
    check "$name has loaded both seccomp filters" [ "$(filters "$pid")" = $(($(filters $$) + 2)) ]
    check "$name has no io_uring instance" [ -z "$(find "/proc/$pid/fd" -lname '*io_uring*')" ]
done

read_groups() {
    netlab_stop tls INT
    tshark -r "$NETLAB_DIR/tls.pcap" -d tcp.port==8481,tls -Y 'tls.handshake.type == 2' -T fields \
        -e ip.addr -e tls.handshake.extensions_key_share_group > "$NETLAB_DIR/groups.log" 2> /dev/null
}
read_groups
group_between() { grep -F "$1" "$NETLAB_DIR/groups.log" | grep -F "$2" | cut -f 2 | grep . | sort -u; }
native=$X25519 native_with_fips=$P256
pkg-config --atleast-version=3.5 libssl && native=$X25519MLKEM768 native_with_fips=$X25519MLKEM768
check "two servers on OpenSSL 3.5 negotiate X25519MLKEM768" [ "$(group_between 10.1.11.2 10.1.12.2)" = $X25519MLKEM768 ]
check "the third negotiates the best group that it supports" [ "$(group_between 10.1.11.2 10.1.21.2)" = $native ]
check "all three have the same state" netlab_wait 10 netlab_same 1 2 3

restrict_to_fips() {
    local loader=("$libraries"/ld-linux*.so.?)
    "${loader[0]}" --library-path "$libraries" "$tree/usr/bin/openssl" fipsinstall -quiet \
        -module "$libraries/ossl-modules/fips.so" -out "$NETLAB_DIR/module.cnf" || return
    printf '%s\n' 'openssl_conf = init' ".include $NETLAB_DIR/module.cnf" '[init]' 'providers = providers' 'alg_section = algorithms' \
        '[providers]' 'fips = fips_sect' 'base = base' '[base]' 'activate = 1' '[algorithms]' 'default_properties = fips=yes' > "$NETLAB_DIR/fips.cnf"
}
with_config() { OPENSSL_CONF=$NETLAB_DIR/$1.cnf OPENSSL_MODULES=$libraries/ossl-modules "${@:2}"; }
start_ksd() { netlab_start "ksd$1" "ks$1" "$NETLAB_BIN/ksd" -c "$NETLAB_DIR/ksd$1.conf"; }
all_connected() { netlab_api "$1" /v1/cluster | json_test '[.nodes[] | select(.self or .connected)] | length == 3'; }
require "a FIPS configuration is made" restrict_to_fips
for n in 1 2; do netlab_stop ksd$n; done
sed 's/^default_properties = .*/default_properties = provider=absent/' "$NETLAB_DIR/fips.cnf" > "$NETLAB_DIR/absent.cnf"
with_config absent start_ksd 1
check "a server without usable algorithms blames OpenSSL" netlab_wait 20 e2e_log_at_least ksd1 CRYPTO_FAILED 1
check "and not its storage" [ "$(e2e_log_count ksd1 STORAGE_FAILED)" = 0 ]
netlab_stop ksd1
netlab_capture tls wan any 'tcp port 8481'
for n in 1 2; do with_config fips start_ksd $n; done
for n in 1 2; do check "ks$n reaches its peers with only the FIPS provider" netlab_wait 30 all_connected $n; done
check "all three have the same state again" netlab_wait 10 netlab_same 1 2 3
read_groups
check "a server without X25519 negotiates another group" [ "$(group_between 10.1.11.2 10.1.21.2)" = $native_with_fips ]

restore() { # BACKUP CONFIG_NAME: in an empty network namespace. The name ksd1 selects the newer libraries.
    mkdir -p "$NETLAB_DIR/restore"
    rm -rf "$NETLAB_DIR/restore/data"
    echo "node = { listen = \"127.0.0.1\"; data_dir = \"$NETLAB_DIR/restore/data\"; node_key_file = \"$NETLAB_DIR/restore/node.key\";" \
        "backup_key_file = \"$NETLAB_DIR/backup.key\"; };" > "$NETLAB_DIR/restore/$2.conf"
    chmod 600 "$NETLAB_DIR/restore/$2.conf"
    unshare -n "$NETLAB_BIN/ksd" -c "$NETLAB_DIR/restore/$2.conf" --restore "$NETLAB_DIR/$1.backup" 2>&1 | tee "$NETLAB_DIR/restore.out"
    return "${PIPESTATUS[0]}"
}
lacks_scrypt() { ! with_config fips restore ks3 ksd1 && grep -q 'needs scrypt' "$NETLAB_DIR/restore.out"; }
for n in 1 3; do check "ks$n takes a backup" netlab_wait 10 netlab_ksctl $n cluster backup "$NETLAB_DIR/ks$n.backup"; done
check "a backup taken without scrypt is restored with only the FIPS provider" with_config fips restore ks1 ksd1
check "and with the default provider" restore ks1 native
check "a backup that needs scrypt names it" lacks_scrypt

engine_is() { "$QUORATE_BIN/gm-agent" -c "$NETLAB_DIR/gm$1.conf" show crypto eli json | json_test "$2" > /dev/null; }
maps_ipsec_mb() { grep -q libIPSec_MB "/proc/$(cat "$NETLAB_DIR/gm$1.pid")/maps"; }
ipsec_mb=$(ldconfig -p | awk '/libIPSec_MB.so.[0-9]/ { print $NF; exit }')
[ -n "$ipsec_mb" ] || { echo "SKIPPED: the choice of the engine, because intel-ipsec-mb is not installed"; e2e_end; }
check "gm2 uses intel-ipsec-mb by default" engine_is 2 '.engine == "intel-ipsec-mb" and .engine_reason == null'
check "and has loaded it" maps_ipsec_mb 2
netlab_stop gm1
with_config fips netlab_start_gm 1
check "a member with only the FIPS provider exchanges traffic" netlab_wait 30 netlab_in h1 ping -c 1 -W 0.3 192.168.14.10
check "it uses OpenSSL, and says why" engine_is 1 '.engine == "OpenSSL" and (.engine_reason | test("FIPS"))'
check "it has not loaded intel-ipsec-mb" eval '! maps_ipsec_mb 1'
netlab_stop gm2
# shellcheck disable=SC2016
netlab_start gm2 gm2 unshare -m sh -c 'mount --bind /dev/null "$0" && exec "$@"' "$ipsec_mb" "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm2.conf"
check "a member without the library exchanges traffic" netlab_wait 30 netlab_in h1 ping -c 1 -W 0.3 192.168.14.10
check "it uses OpenSSL, and says why" engine_is 2 '.engine == "OpenSSL" and (.engine_reason | test("not installed"))'
e2e_end
