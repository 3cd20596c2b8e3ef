#!/usr/bin/env bash
# Compares ksd's CPU time per G-IKEv2 registration (IKE_SA_INIT, GSA_AUTH, commit) with charon's per IKE_SA_INIT and childless IKE_AUTH.
# One initiator alternates between both responders, with a pre-shared key and AES-GCM. Prints ratios; asserts nothing about time.
#   tests/bench/gikev2_charon.sh [EXCHANGES_PER_ROUND [ROUNDS]]
# Build the targets ksd and interop_ike2_peer first, or set QUORATE_BIN (an optimized ksd) and IKE2_PEER.
set -eu -o pipefail
cd "$(dirname "$(readlink -f "$0")")/../.."
count=${1:-200} rounds=${2:-5}
: "${QUORATE_BIN:=$PWD/build/check/bin}" "${IKE2_PEER:=$PWD/build/check/tests/interop_ike2_peer}"
INTEROP=qbg2
. tests/lib/interop.sh
. tests/lib/charon.sh
d=$NETLAB_DIR
trap 'netlab_down; rm -rf "$d"' EXIT
secret=interop-secret-long-enough
used=0 # source addresses

start_ksd() {
    INTEROP_GROUP='protocol = "gikev2";' interop_ksd aes256-sha256-ecp256 aes256-sha256-modp2048
    netlab_stop ksd
    sed -i 's|peer = "10.7.0.2"|peer = "10.8.0.0/16"|; s|lifetime_s = 1200; };|lifetime_s = 1200; rate_per_s = 100000; rate_burst = 100000; };|' "$d/ksd.conf"
    rm -rf "$d/data"
    mkdir "$d/data"
    netlab_start ksd server "$NETLAB_BIN/ksd" -c "$d/ksd.conf"
    netlab_wait 30 netlab_in server curl -fsS http://127.0.0.1:8480/readyz
}

# charon is tuned for speed: by default it keeps its SAs in one list and uses full-length MODP exponents.
start_charon() {
    charon_start server -1 'port_nat_t = 4501' 'dos_protection = no' 'ikesa_table_size = 4096' 'ikesa_table_segments = 16' \
        'dh_exponent_ansi_x9_42 = no'
    cat > "$d/swanctl.conf" <<CONF
connections { bench {
  version = 2
  local_addrs = 10.7.0.1
  proposals = aes256gcm16-prfsha256-ecp256, aes256gcm16-prfsha256-modp2048
  unique = never
  local { auth = psk }
  remote { auth = psk }
} }
secrets { ike { secret = "$secret" } }
CONF
    charon_load
}

cpu_ns() { awk '{ sum += $1 } END { printf "%.0f\n", sum }' "/proc/$(cat "$d/$1.pid")"/task/*/schedstat; }

# Every exchange has its own source address and leaves its SA established. Sets cpu_us.
measure() { # ksd|charon GROUP COUNT
    local before target=(--peer 10.7.0.1:500)
    [ "$1" = charon ] || target=(--peer 10.7.0.1:848 --group 3333)
    before=$(cpu_ns "$1")
    netlab_in client "$IKE2_PEER" --local "10.8.$(((used + 1) / 256)).$(((used + 1) % 256)):500" "${target[@]}" --psk "$secret" \
        --proposal "aes256-sha256-$2" --count "$3" > "$d/peer.log" || { tail "$d/peer.log" "$d/$1.log" >&2; exit 1; }
    cpu_us=$((($(cpu_ns "$1") - before) / 1000 / $3))
    used=$((used + $3))
}

[ $((4 * (count * rounds + 20))) -lt 65535 ] || { echo "too many exchanges for 10.8.0.0/16" >&2; exit 2; }
interop_net
netlab_in client ip route add local 10.8.0.0/16 dev lo
netlab_in server ip route add 10.8.0.0/16 via 10.7.0.2
start_ksd
start_charon
printf '%-10s %8s %10s %13s  %s\n' group 'ksd us' 'charon us' 'ksd / charon' 'range of the rounds'
for group in ecp256 modp2048; do
    measure ksd "$group" 20 # warm-up
    measure charon "$group" 20
    : > "$d/rounds"
    for ((round = 0; round < rounds; round++)); do
        measure ksd "$group" "$count"
        ksd_us=$cpu_us
        measure charon "$group" "$count"
        echo "$ksd_us $cpu_us" >> "$d/rounds"
    done
    awk -v group="$group" '{ ksd += $1; charon += $2; r = $1 / $2; if (NR == 1 || r < low) low = r; if (r > high) high = r }
        END { printf "%-10s %8d %10d %13.2f  %.2f to %.2f\n", group, ksd / NR, charon / NR, ksd / charon, low, high }' "$d/rounds"
done
