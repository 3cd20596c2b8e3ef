# shellcheck shell=bash disable=SC2154
# The steps of docs/install/containers.md that are the same on one host and on three. Source it after docker.sh.
commands() { guide_commands install/containers.md "$1"; }
guide() { run_on "$1" "$(commands "$2")"; }              # N HEADING
printed() { grep "^ *$2" "$dir/out$1.log"; }             # N START: a command in the last output on host N
ks() { on "$1" docker exec "quorate-ks$2" ksctl "${@:3}"; } # HOST SERVER ARGUMENT...

rejects() { # N MESSAGE ARGUMENTS
    ! run_on "$1" "deploy/container/quorate $3" && grep -q -- "$2" "$dir/out$1.log"
}

# api CURL_LINE JQ_CONDITION: runs the line on another machine.
api() { netlab_in wan "${with_hosts[@]}" bash -c "$1 -fsS --noproxy '*' -m 20" | json_test "$2" > /dev/null; }
is_whole() { api "${1/v1\/health/v1/cluster}" '.voters == 3 and [.nodes[] | .self or .connected] == [true, true, true]'; }
has_names() { api "${1/v1\/health/v1/cluster}" '[.nodes[].name] | sort == ["ks1", "ks2", "ks3"]'; }
has_mode() { ks "$1" "$1" json show groups | json_test "first(.. | .config? | objects).mode == \"$2\"" > /dev/null; } # HOST MODE

# enrol_branch BRANCH HOST: runs the printed line with the agent of the build. Its last word, --start, needs systemd.
enrol_branch() {
    local words
    read -ra words < <(printed "$2" 'gm-agent enrol') || return 1
    netlab_in "gm$1" "${with_hosts[@]}" "$NETLAB_BIN/gm-agent" -c "$dir/gm$1.conf" "${words[@]:1:${#words[@]}-2}" || return 1
    sed -i "s|/run/quorate/gm-agent.sock|$dir/gm$1.sock|" "$dir/gm$1.conf"
    netlab_start "gm$1" "gm$1" "${with_hosts[@]}" "$NETLAB_BIN/gm-agent" -c "$dir/gm$1.conf"
}

# With QUORATE_DEB, a directory of packages, branch 1 is a fresh Debian under systemd that takes over the interfaces of gm1.
enrol_first_branch() { # HOST
    [ -n "${QUORATE_DEB:-}" ] || { enrol_branch 1 "$1"; return; }
    local tree=$dir/branch device
    . "$root/tests/lib/debian_boot.sh"
    trap 'debian_halt; docker_clean; netlab_down; rm -rf --one-file-system "$dir"' EXIT
    # shellcheck disable=SC2317 # Called by require.
    finish() { booted journalctl -u gm-agent > "$dir/branch.log"; debian_halt; docker_clean; e2e_end; }
    mkdir "$tree" && tar -C "$tree" -xf "$root/build/test-base.tar"
    cp /etc/resolv.conf /etc/hosts "$tree/etc"
    cp "$QUORATE_DEB"/quorate-gm-agent_*.deb "$tree/agent.deb"
    DEBIAN_FRONTEND=noninteractive chroot "$tree" sh -c \
        'apt-get update && apt-get install -y --no-install-recommends systemd iproute2 /agent.deb' > "$dir/apt.log" 2>&1 || return 1
    cp "$dir/hosts" "$tree/etc/hosts"
    debian_boot "$tree" "$dir/boot.log" || return 1
    for device in wan0 lan0; do netlab_in gm1 ip link set $device netns "$(pgrep -P "$boot_pid")"; done
    booted sh -ec "ip address add 10.1.13.2/24 dev wan0; ip address add 192.168.13.1/24 dev lan0
        ip link set wan0 up; ip link set lan0 up; ip route add default via 10.1.13.1
        echo 0 > /proc/sys/net/ipv4/ip_forward
        $(printed "$1" gm-agent)"
}

pings() { netlab_in h1 ping -q -c 1 -W 1 192.168.14.10; }
is_blocked() { ! pings; }

enrol_branches() { # HOST_THAT_PRINTED OTHER_HOST
    local mode
    require "the printed lines enrol a branch" enrol_first_branch "$1"
    require "guide: enrol branches" guide "$2" "Enrol branches"
    require "the second branch enrols" enrol_branch 2 "$2"
    has_mode "$2" encrypt || for mode in passive encrypt; do
        require "the group moves to $mode" netlab_wait 90 ks "$2" "$2" policy mode $mode
    done
    # From here on a ping proves encryption.
    require "the WAN drops cleartext between the LANs" netlab_in wan iptables -A FORWARD -s 192.168.0.0/16 ! -p 50 -j DROP
    require "the LANs reach each other" netlab_wait 30 pings
    require "guide: check the cluster" guide "$2" "Check the cluster"
    check "the servers see the branch's own address" grep -q '^ *10\.1\.14\.2 ' "$dir/out$2.log"
    check "guide: back up" guide "$2" "Back up"
    check "ksctl and ksd accept files outside the current directory" run_on "$2" "mkdir '$dir/a, b:c'
        ksctl cluster backup '$dir/a, b:c/backup'; test -s '$dir/a, b:c/backup'; ksd '--check=../a, b:c/backup'"
    check "a backup in a missing directory fails" rejects "$2" "No such file" "ksctl cluster backup $dir/missing/backup"
}

rekeys_received() { e2e_log_count gm2 GM_RECV_REKEY; }
has_more_rekeys() { [ "$(rekeys_received)" -gt "$1" ]; }
receives_rekey() { # HOST SERVER
    local before
    before=$(rekeys_received)
    netlab_wait 20 ks "$1" "$2" rekey G1 && netlab_wait 30 has_more_rekeys "$before"
}

start_traffic() { netlab_start ping h1 ping -i 0.2 192.168.14.10; }
lost_nothing() { pings > /dev/null && netlab_stop ping INT && each_answered "$dir/ping.log" 20; }

# edit_policy HOST SED_SCRIPT
edit_policy() {
    echo "$2" > "$dir/edit.sed"
    rm -f "$clone/groups.conf"
    EDITOR="sed -i -f $dir/edit.sed" guide "$1" "Change the policy"
}
shorten_rekeys() {
    edit_policy "$1" 's/retransmit_s = [0-9]*/retransmit_s = 1/; s/activation_s = [0-9]*/activation_s = 2/
        s/deactivation_s = [0-9]*/deactivation_s = 4/; s/short_lifetimes = false;//; s/identity = 3333;/& short_lifetimes = true;/'
}

# outage HOST...: stops everything until the branches' keys and the committed future keys have expired, then restarts it.
outage() {
    local n pid pids=() end
    require "the TEK lifetime is set to 20 s" edit_policy "$1" 's/lifetime_s = 86400;/lifetime_s = 20;/; s/\(runway\|reserve_s\) = [0-9]*/\1 = 0/g'
    require "the long-lived keys are deleted" run_on "$1" "deploy/container/quorate ksctl clear members G1 now"
    require "the branches hold only short-lived keys" netlab_wait 30 has_short_keys
    require "traffic passes with them" netlab_wait 30 pings
    for n; do require "guide: stop (host $n)" guide "$n" Stop; done
    end=$((SECONDS + 42))
    require "the branches' keys expire" netlab_wait 60 is_blocked
    sleep $((end > SECONDS ? end - SECONDS : 0))
    for n; do
        guide "$n" "Restart or upgrade" &
        pids+=($!)
    done
    for pid in "${pids[@]}"; do require "guide: restart" wait "$pid"; done
    check "traffic resumes without action on the branches" netlab_wait 60 pings
}
has_short_keys() {
    "$NETLAB_BIN/gm-agent" -c "$dir/gm2.conf" show crypto gdoi |
        awk '/remaining key lifetime/ { gsub(/[^0-9]/, "", $NF); n++; if ($NF + 0 > 60) long = 1 } END { exit long || !n }'
}

# Prints the guide's command for the backup that enrol_branches took, on a host that still has its key.
restore_command() { commands Restore | sed -n 's/--restore .*/--restore quorate.backup/p'; }

check_restored() { # HOST
    check "the restored group still encrypts" has_mode "$1" encrypt
    check "the restored cluster has three voters" netlab_wait 20 is_whole "$(printed "$1" curl)"
    netlab_stop gm2
    netlab_start gm2 gm2 "${with_hosts[@]}" "$NETLAB_BIN/gm-agent" -c "$dir/gm2.conf"
    check "a branch registers with its existing key" netlab_wait 30 netlab_registered 2
    check "traffic passes" netlab_wait 60 pings
}

# as_user SCRIPT: runs in deploy/container on host 1, as a user whose only privilege is access to Docker.
as_user() {
    on 1 setpriv --reuid 65534 --regid 65534 --groups "$(stat -c %g "$dir/d1/sock")" \
        env -C deploy/container "HOME=$dir/home" QUORATE_TAG=compose no_proxy=127.0.0.1 \
        timeout 900 bash -e -o pipefail -c "${1//docker compose/$COMPOSE}" > "$dir/user.log" 2>&1 < /dev/null
}
demo_curl() { commands "Run the demo" | grep ^curl; }
demo_api() { as_user "$(demo_curl | sed "s|/v1/health|$1|") -sS -m 10 ${3:-}" && json_test "$2" < "$dir/user.log"; } # PATH JQ [OPTIONS]
demo_up() { as_user "docker compose up ready" && grep -qF "$(demo_curl)" "$dir/user.log"; }
demo_hides_secrets() {
    as_user "docker compose logs; docker compose ps -a -q | xargs docker inspect" &&
        ! cat "$clone"/deploy/container/run/{psk,viewer.token,bootstrap.secret,backup.key,ks?/node.key} | grep -qFf - "$dir/user.log"
}

# Starts only the key servers of the demo. tests/long/container_demo.sh covers its branches and upgrades.
check_compose_up() {
    local cluster
    docker_compose_proxy
    chmod o+x "$dir"
    mkdir "$dir/home"
    chown -R 65534 "$clone" "$dir/home"
    require "compose up builds the image and prints the guide's curl command" demo_up
    check "the demo is healthy" netlab_wait 30 demo_api /v1/health '.state == "healthy"'
    check "it has three voters" demo_api /v1/cluster '.voters == 3'
    check "the group has a reserve of 12 hours" has_new_timers demo_api /v1/groups .
    cluster=$(demo_api /v1/cluster .cluster_id)
    check "the token cannot rekey" demo_api /v1/groups/G1/rekey '.status == 403' "--json {}"
    check "the API requires a token" as_user "curl -sS -m 10 --cacert run/ca.pem https://127.0.0.1:8443/v1/health | json_test '.status == 401'"
    check "it is published only on loopback" as_user "docker compose port ks1 8443 | grep -x 127.0.0.1:8443"
    check "the logs and docker inspect show no secret" demo_hides_secrets
    require "compose down" as_user "docker compose down"
    check "a missing node key is reported, not replaced" as_user "mv run/ks2/node.key run/saved
        docker compose up prepare 2>&1 | grep 'node.key is missing'; test ! -e run/ks2/node.key; mv run/saved run/ks2/node.key"
    require "the demo starts again" demo_up
    check "it is the same cluster" demo_api /v1/cluster ".cluster_id == $cluster"
    require "compose down -v" as_user "docker compose down -v"
    require "the demo starts with empty volumes" demo_up
    check "it is a new cluster" demo_api /v1/cluster ".voters == 3 and .cluster_id != $cluster"
    check "the user can delete the generated files" as_user "rm -rf run"
}
