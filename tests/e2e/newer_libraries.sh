#!/usr/bin/env bash
# The daemons on Debian 13's libuv, OpenSSL and glibc, whichever release they were built on. Two key servers
# and one member use those libraries; the third key server and the other member use this machine's. Then the
# member runs with only the FIPS provider, and the other without intel-ipsec-mb.
set -u
# shellcheck disable=SC2034
E2E=qnew
# shellcheck source=tests/lib/e2e.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/e2e.sh"
. "$root/tests/lib/debian_base.sh"
tree=$root/build/trixie-openssl
libraries=$tree/usr/lib/$(gcc -print-multiarch)
X25519=29 X25519MLKEM768=4588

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

netlab_stop tls INT
tshark -r "$NETLAB_DIR/tls.pcap" -d tcp.port==8481,tls -Y 'tls.handshake.type == 2' -T fields \
    -e ip.addr -e tls.handshake.extensions_key_share_group > "$NETLAB_DIR/groups.log" 2> /dev/null
group_between() { grep -F "$1" "$NETLAB_DIR/groups.log" | grep -F "$2" | cut -f 2 | sort -u; }
native=$X25519
pkg-config --atleast-version=3.5 libssl && native=$X25519MLKEM768
check "two servers on OpenSSL 3.5 negotiate X25519MLKEM768" [ "$(group_between 10.1.11.2 10.1.12.2)" = $X25519MLKEM768 ]
check "the third negotiates the best group that it supports" [ "$(group_between 10.1.11.2 10.1.21.2)" = $native ]
check "all three have the same state" netlab_wait 10 netlab_same 1 2 3

engine_is() { "$QUORATE_BIN/gm-agent" -c "$NETLAB_DIR/gm$1.conf" show crypto eli json | json_test "$2" > /dev/null; }
maps_ipsec_mb() { grep -q libIPSec_MB "/proc/$(cat "$NETLAB_DIR/gm$1.pid")/maps"; }
restrict_to_fips() {
    local loader=("$libraries"/ld-linux*.so.?)
    "${loader[0]}" --library-path "$libraries" "$tree/usr/bin/openssl" fipsinstall -quiet \
        -module "$libraries/ossl-modules/fips.so" -out "$NETLAB_DIR/module.cnf" || return
    printf '%s\n' 'openssl_conf = init' ".include $NETLAB_DIR/module.cnf" '[init]' 'providers = providers' 'alg_section = algorithms' \
        '[providers]' 'fips = fips_sect' 'base = base' '[base]' 'activate = 1' '[algorithms]' 'default_properties = fips=yes' > "$NETLAB_DIR/fips.cnf"
}
ipsec_mb=$(ldconfig -p | awk '/libIPSec_MB.so.[0-9]/ { print $NF; exit }')
[ -n "$ipsec_mb" ] || { echo "SKIPPED: the choice of the engine, because intel-ipsec-mb is not installed"; e2e_end; }
check "gm2 uses intel-ipsec-mb by default" engine_is 2 '.engine == "intel-ipsec-mb" and .engine_reason == null'
check "and has loaded it" maps_ipsec_mb 2
require "a FIPS configuration is made" restrict_to_fips
netlab_stop gm1
OPENSSL_CONF=$NETLAB_DIR/fips.cnf OPENSSL_MODULES=$libraries/ossl-modules netlab_start_gm 1
check "a member with only the FIPS provider exchanges traffic" netlab_wait 30 netlab_in h1 ping -c 1 -W 0.3 192.168.14.10
check "it uses OpenSSL, and says why" engine_is 1 '.engine == "OpenSSL" and (.engine_reason | test("FIPS"))'
check "it has not loaded intel-ipsec-mb" eval '! maps_ipsec_mb 1'
netlab_stop gm2
# shellcheck disable=SC2016
netlab_start gm2 gm2 unshare -m sh -c 'mount --bind /dev/null "$0" && exec "$@"' "$ipsec_mb" "$NETLAB_BIN/gm-agent" -c "$NETLAB_DIR/gm2.conf"
check "a member without the library exchanges traffic" netlab_wait 30 netlab_in h1 ping -c 1 -W 0.3 192.168.14.10
check "it uses OpenSSL, and says why" engine_is 2 '.engine == "OpenSSL" and (.engine_reason | test("not installed"))'
e2e_end
