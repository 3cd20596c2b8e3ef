# shellcheck shell=bash
# switch.sh - the operator changes datapath.backend and restarts the agent, which hands over or is killed.
# The router must then be in the same state as after a clean start with that backend.
# shellcheck source=tests/vm/guest/sites.sh
. /suite/sites.sh
export NETLAB_GROUP='replay = { window_ms = 2000; };'

# The user backend's rules alternate between two blocks of priorities with each change, so both are mapped to the first.
kernel_state() {
    netlab_in gm1 nft list tables | sort
    at gm1 'xfrm state count; xfrm policy count; rule; route show table all' |
        sed -E 's/ +$//; s/(^|goto )8486/\18483/g; s/(^|goto )8487/\18484/g; s/(^|goto )8488/\18485/g' | sort
}
has_clean_state() { diff "$NETLAB_DIR/$1.clean" <(kernel_state); }
restart_with() { # BACKEND SIGNAL
    netlab_stop gm1 "$2"
    use_backend "$1" 1
    : > "$NETLAB_DIR/gm1.log"
    start_gm 1
    netlab_wait 30 log_at_least gm1 INSTALL_POLICIES_SUCCESS 1
}

netlab_up 2 1
netlab_psk > /dev/null
ksd_conf aes256-sha256
for i in 1 2; do netlab_gm_conf $i 10.1.11.2; done
use_backend user 1 2
start_all 1 2
for backend in user xfrm; do
    check "a clean start with $backend" restart_with $backend OPEN
    check "passes traffic" netlab_wait 10 pings 1 2
    kernel_state > "$NETLAB_DIR/$backend.clean"
done

netlab_capture wire wan gm1
ping_start flow 1 2 10000 0.1
for signal in USR2 KILL; do
    for backend in user xfrm; do
        check "after SIG$signal, the agent starts with $backend" restart_with $backend $signal
        check "traffic passes" netlab_wait 5 pings 1 2
        netlab_wait 5 has_clean_state $backend
        check "nothing of the other backend remains" has_clean_state $backend
    done
done
netlab_stop wire
check "the capture has the traffic" [ "$(esp_packets wire 1 2)" -ge 12 ]
check "no payload was in cleartext" not has_word 'SECRET!!' "$NETLAB_DIR/wire.pcap"
suite_end
