# shellcheck shell=bash
# wan.sh - slow disks, delay, loss and rate limits for the lab. Source it after e2e.sh.

wan_compile() { # NAME OUTPUT [FLAG...]
    [ -e "$NETLAB_DIR/$2" ] ||
        gcc -D_GNU_SOURCE -O1 -Wall -Werror "${@:3}" "$(dirname "${BASH_SOURCE[0]}")/wan/$1.c" -o "$NETLAB_DIR/$2"
}

# wan_start NAME NAMESPACE COMMAND...: netlab_start on a disk that wan_sync_ms controls.
wan_start() {
    wan_compile slow_disk slow_disk.so -shared -fPIC || return
    touch "$NETLAB_DIR/$1.sync"
    netlab_start "$1" "$2" env SLOW_DISK="$NETLAB_DIR/$1.sync" LD_PRELOAD="$NETLAB_DIR/slow_disk.so" \
        ASAN_OPTIONS="${ASAN_OPTIONS:-}:verify_asan_link_order=0" "${@:3}"
}

# wan_sync_ms NAME MILLISECONDS: each sync of that process takes this much longer from now on.
wan_sync_ms() { echo "$2" > "$NETLAB_DIR/$1.sync"; }

# wan_loop_never_synced NAME: fails, and prints the files, if the event loop of that process synced any after startup.
# Opening the data directory may block, because the server has no members or peers to serve yet.
wan_loop_never_synced() {
    awk '/^slow_disk: watching/ { watched = 1; running = 0 }
         /-STARTED: ksd/ && watched { running = started = 1 }
         /SYNC_ON_LOOP/ && running { print; synced = 1 }
         END { exit synced || !started }' "$NETLAB_DIR/$1.log"
}

# wan_delay ROUTER DEVICE MILLISECONDS [LOSS_PERCENT]: delays the unicast IPv4 and IPv6 packets that ROUTER forwards from
# DEVICE. The round trip between two sites is the sum of their delays. Call it again to change the values.
wan_delay() {
    local table tun family
    wan_compile relay relay || return
    table=$((1000 + $(netlab_in "$1" cat "/sys/class/net/$2/ifindex")))
    tun=delay$table
    if ! netlab_in "$1" test -e "/sys/class/net/$tun"; then
        netlab_in "$1" ip tuntap add "$tun" mode tun || return
        netlab_in "$1" ip link set "$tun" txqueuelen 16384 up
        netlab_in "$1" sysctl -qw net.ipv4.conf.all.rp_filter=0 "net.ipv4.conf.$tun.rp_filter=0" "net.ipv6.conf.$tun.disable_ipv6=0"
        for family in -4 -6; do
            netlab_in "$1" ip "$family" route add default dev "$tun" table "$table" || return
            netlab_in "$1" ip "$family" rule add iif "$2" table "$table" || return
        done
    fi
    netlab_stop "relay-$1-$2"
    netlab_start "relay-$1-$2" "$1" "$NETLAB_DIR/relay" "$tun" "$3" "${4:-0}"
    netlab_wait 10 netlab_in "$1" grep -q 1 "/sys/class/net/$tun/carrier"
}

# wan_rate NAMESPACE DEVICE RATE: limits what leaves DEVICE, for example to 10mbit, with a 100 ms queue.
wan_rate() { netlab_in "$1" tc qdisc replace dev "$2" root tbf rate "$3" burst 16k latency 100ms; }
