# shellcheck shell=bash
# lab_cluster.sh - configures, starts and queries the lab's key servers and branches.
# Every path, including the socket for log hooks, is in the lab's directory, so that an installed Quorate is not affected.

new_secret() { od -An -N32 -tx1 /dev/urandom | tr -d ' \n' > "$dir/$1"; }

server_configure() { # N
    mkdir "$dir/ks$1".{data,run}
    cat > "$dir/ksd$1.conf" <<CONF
node = {
    name = "ks$1";
    listen = "$(server_address "$1")";
    port = $(lab_port 848);
    data_dir = "$dir/ks$1.data";
    node_key_file = "$dir/ks$1.key";
    backup_key_file = "$dir/backup.key";
};
api = {
    listen = "$(api_address "$1")";
    port = $(lab_port 8480);
    socket = "$dir/ks$1.run/ksd.sock";
    loopback_root_writes = $relay_as_nobody;
};
cluster = {
    listen = "$(server_address "$1")";
    port = $(lab_port 8481);
    priority = $((110 - 10 * $1));
    peers = [ "$(server_address 1)", "$(server_address 2)", "$(server_address 3)" ];
    bootstrap_secret_file = "$dir/bootstrap.secret";
};
log = { hooks = "$dir/hooks.sock"; };
groups = (
    {
        name = "G1";
        identity = 3333;
        server_address = "$(server_address 1)";
        kek = { lifetime_s = 172800; };
        tek = { lifetime_s = 86400; reserve_s = 43200; };
        policy = ( { src = "192.168.0.0/16"; dst = "192.168.0.0/16"; } );
    }
);
CONF
}

branch_configure() { # N
    local n servers='' datapath='backend = "user"; wan = "wan0"; lan = [ "lan0" ]; tun = "gdoi0";'
    [ "$mode" != loopback ] || datapath='backend = "none";'
    for n in 0 1 2; do servers+="${servers:+, }\"$(server_address $((($1 + n - 1) % 3 + 1))):$(lab_port 848)\""; done
    mkdir "$dir/gm$1.data"
    new_secret "gm$1.psk"
    cat > "$dir/gm$1.conf" <<CONF
group = { name = "G1"; identity = 3333; };
servers = ( $servers );
local = { address = "$(branch_address "$1")"; port = $(lab_port 848); };
psk_file = "$dir/gm$1.psk";
datapath = { $datapath };
status_socket = "$dir/gm$1.data/sock";
state_file = "$dir/gm$1.data/state";
log = { hooks = "$dir/hooks.sock"; };
CONF
    await "the branch gm$1 could not be added" ksd1 \
        lab_ksctl branch add "$(branch_address "$1")" --group G1 --site "gm$1" --secret-file "$dir/gm$1.psk"
}

# Prints the number of the first server that runs. The user may have killed one to test failover.
running_server() {
    local n
    for n in 1 2 3; do process_is_running "ksd$n" && echo $n && return; done
    fail "no key server is running; run 'deploy/lab start'"
}

server_get() { curl -q -fsS --max-time 5 --noproxy '*' --unix-socket "$dir/ks$1.run/ksd.sock" "http://localhost$2"; } # N PATH
server_has_three_voters() { server_get "$1" /readyz && server_get "$1" /v1/cluster | json_test '.voters == 3'; }
lab_ksctl() { local n; n=$(running_server) && "$bin/ksctl" -s "$dir/ks$n.run/ksd.sock" "$@"; }
branch_show() { "$bin/gm-agent" -c "$dir/gm$1.conf" show crypto gdoi; }
branch_is_registered() { [[ $(branch_show "$1") =~ Registration\ status\ *:\ Registered ]]; }

primary_server() {
    local n
    for n in 1 2 3; do server_get $n /readyz 2> /dev/null | json_test .primary > /dev/null && echo $n && return; done
    return 1
}

servers_start() {
    local n
    for n in 1 2 3; do
        network_enter "ks$n"
        process_is_running "ksd$n" || RUNTIME_DIRECTORY=$dir/ks$n.run process_start "ksd$n" "${enter[@]}" "$bin/ksd" -c "$dir/ksd$n.conf"
    done
    for n in 1 2 3; do await "the key server ks$n is not ready" "ksd$n" server_get $n /readyz; done
}

branches_start() {
    local n
    for n in 1 2; do
        network_enter "gm$n"
        process_is_running "gm$n" || process_start "gm$n" "${enter[@]}" "$bin/gm-agent" -c "$dir/gm$n.conf"
    done
    for n in 1 2; do await "the agent of gm$n did not start" "gm$n" branch_show $n; done
}

cluster_create() {
    local n
    new_secret bootstrap.secret
    new_secret backup.key
    for n in 1 2 3; do server_configure $n; done
    servers_start
    for n in 1 2 3; do await "the key servers did not form a cluster" "ksd$n" server_has_three_voters $n; done
    for n in 1 2; do branch_configure $n; done
    branches_start
    for n in 1 2; do await "the branch gm$n did not register" "gm$n" branch_is_registered $n; done
}
