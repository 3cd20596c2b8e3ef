#!/usr/bin/env bash
# tests/long/first_branch.sh [live] [new] [bgp] - runs the commands of the README's Deploy section on fresh Debian 13 machines; default: all steps.
#   live   enrols two sites that already exchange traffic, turns on encryption, and measures what a continuous ping loses
#   new    does the same with "--network new", which encrypts at once
#   bgp    is like "live", with xfrm routers that learn every route by BGP, and with "--protect 10.0.0.0/8", which covers the WAN's links
# The host clones HEAD. Docker's build cache is kept in $QUORATE_ROOTS, and DEB_BUILD_OPTIONS=noopt compiles faster.
# shellcheck disable=SC2016,SC2317 # Scripts are expanded on the machines, and functions are called through "check".
set -u
E2E=qfirst
. "$(dirname "$0")/../lib/e2e.sh"
[ "$(id -u)" = 0 ] || skip "needs root"
command -v debootstrap > /dev/null || skip "debootstrap is not installed"
. "$root/tests/lib/machines.sh"
. "$root/tests/lib/release.sh"
. "$root/tests/lib/deployment.sh"
. "$root/tests/lib/vm_router.sh"
readonly ENROLMENT_MS=2000
readonly HOLD_S=9
readonly REMOVAL_WATCH_S=90 # Long enough for several registration attempts, reports and path probes.

clone() {
    local origin=$dir/ks1/srv/quorate.git
    git init -q --bare -b main "$origin" && git -C "$origin" fetch -q --depth 1 "$root" "$commit:refs/heads/main" &&
        run ks1 "cd /; $(readme "git clone" | sed -E 's|clone [^ ]+|clone /srv/quorate.git|')" && debian_toolchain_image "$dir/ks1/quorate"
}

up() { in_source ks1 "$1" && cp "$dir/ks1.out" "$dir/up.out" && show up; } # COMMAND

start_host() { # UP_COMMAND
    require "a host boots" machine_start ks1
    require "README: install Docker and git" install_builder first-branch "$(deploy_section | grep -oP '`apt install \Kdocker[^`]+')"
    require "README: clone" clone
    require "README: $1" up "$1"
    check "three key servers and the backup timer run" same_value "$(on ks1 'docker ps --format "{{.Names}}" | sort | xargs')" \
        "quorate-backup quorate-ks1 quorate-ks2 quorate-ks3"
    check "the host needed no compiler, GnuPG, Python or jq" on ks1 '! command -v cc gcc cmake gpg python3 jq'
    check "the printed command creates a token for the web UI" run ks1 "$(printed up "ksctl token create")"
    require "the user has an SSH key" run ks1 "apt-get install --no-install-recommends openssh-client
        ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/id_ed25519"
}

start_router() { # N
    machine_start "gm$1" && run "gm$1" "apt-get install --no-install-recommends openssh-server; systemctl start ssh" &&
        install -D -m 0600 "$dir/ks1/root/.ssh/id_ed25519.pub" "$dir/gm$1/root/.ssh/authorized_keys" &&
        echo "10.1.$((12 + $1)).2 $(< "$dir/gm$1/etc/ssh/ssh_host_ed25519_key.pub")" >> "$dir/ks1/root/.ssh/known_hosts"
}

add_branch() { # N [ENROLMENT_LINE]
    require "README: copy the package to branch $1" in_source ks1 "$(readme scp | for_branch "$1")"
    require "README: install it" install_copied_package "$1"
    require "README: enrol branch $1" enrol "$@"
}

status_says() { on ks1 "ksctl status" > "$dir/status.out" 2>&1; grep -q -- "$1" "$dir/status.out"; }

# Takes the step as soon as status names it. The README omits the group.
take_step() { # MODE
    local named
    netlab_wait 60 status_says "run ksctl policy mode .*$1"
    show status
    named=$(grep -oP 'next step: .*\Kksctl policy mode [A-Za-z0-9 -]*' "$dir/status.out")
    same_value "${named/ G1/}" "$(readme "ksctl policy mode $1")" && run ks1 "${named/ G1/}" && show ks1
}

serves_web_ui() { run ks1 "curl -fsS --cacert /etc/quorate-docker/ca.pem $(grep -oP 'web UI.* \Khttps://\S+/' "$dir/up.out")" && grep -qi '<html' "$dir/ks1.out"; }

check_network() {
    check "the cluster and both branches are healthy" becomes_healthy 2
    check "status names no further step" output_lacks 'not encrypted|policy mode' on ks1 "ksctl status"
    check "the WAN carries only ESP between the sites" wan_carries esp
    check "README: ksctl path works in both directions" path_works
    check "README: curl shows a healthy cluster" curl_shows "$(readme "curl ")" '.state == "healthy" and .problems == []'
    check "so does the printed curl line" curl_shows "$(printed up "curl ")" '.state == "healthy"'
    check "the printed address serves the web UI" serves_web_ui
}

stays_healthy() { # BRANCHES SECONDS
    local end=$((SECONDS + $2))
    while is_healthy "$1"; do
        [ $SECONDS -lt $end ] || { show ks1; return 0; }
        sleep 1
    done
    show ks1
    return 1
}

used_every_command() { ! deploy_section | sh_lines | grep -vxFf "$dir/readme.used"; }

step_live() {
    local n command
    command=$(readme "deploy/container/quorate up")
    start_host "$command"
    for n in 1 2; do
        require "router $n boots" start_router $n
        netlab_in gm$n sysctl -qw net.ipv4.ip_forward=1
    done
    require "a continuous ping crosses the WAN" traffic_start

    for n in 1 2; do
        if [ $n = 1 ]; then add_branch 1 "$(printed up "gm-agent enrol")"; else add_branch 2; fi
        check "the enrolment reports no failure" output_lacks FAILS cat "$dir/gm$n.out"
        check "status says that traffic is not encrypted yet" status_says "not encrypted yet"
        check "the WAN carries the ping in cleartext" wan_carries 'icmp or not host 192.168.13.10'
        check "enrolment $n interrupts the ping for at most $ENROLMENT_MS ms" interrupted_at_most $ENROLMENT_MS
    done

    require "README: status leads to passive mode" take_step passive
    require "README: status leads to encrypt mode" take_step encrypt
    for n in 1 2; do require "the WAN of branch $n is recorded" netlab_capture wire$n wan gm$n; done
    check_network
    check "the steps to full encryption lost no packet" lost_nothing

    require "the same up command can be repeated" up "$command"
    check_network
    check "repeating it lost no packet" lost_nothing
    for n in 1 2; do check "branch $n has sent no cleartext since the last step" encrypts_without_leak $n; done

    check "README: list the branches" same_value "$(on ks1 "$(readme "ksctl branch list")" | grep -c '10\.1\.1[34]\.2')" 2
    require "README: remove a branch" run ks1 "$(readme "ksctl branch remove")"
    check "the removed branch is cut off" is_blocked
    check "the cluster stays healthy" stays_healthy 1 $REMOVAL_WATCH_S
    check "status notes that the router keeps trying" status_says '^note .*removed router at 10.1.13.2'
    check "it is still cut off" is_blocked
    check "it sent no cleartext" same_value "$(cleartext_count 1)" 0
    check "every command of the Deploy section was run" used_every_command
}

step_new() {
    local n
    start_host "$(readme "deploy/container/quorate up" | sed 's/--network live/--network new/') --branch 10.1.14.2"
    for n in 1 2; do
        require "router $n boots" start_router $n
        require "its site tries to send" watch_wan $n
        add_branch $n "$(grep -oP '^ *\Kgm-agent enrol.*' "$dir/up.out" | sed -n ${n}p | starting_with gm-agent)"
    done
    check "the sites reach each other at once" pings
    check_network
    for n in 1 2; do check "branch $n never sent cleartext" encrypts_without_leak $n; done
}

# ---- bgp ----

bgp_conf() { # ROUTER_ID OWN_AS NEIGHBOUR_AS NEIGHBOUR...: announces the connected networks, and installs the learned routes.
    local neighbour
    echo "router id $1; log stderr all; debug protocols { states }; protocol device {} protocol direct { ipv4; }
        protocol kernel { ipv4 { export where source = RTS_BGP; }; }"
    for neighbour in "${@:4}"; do
        echo "protocol bgp { local as $2; neighbor $neighbour $3; hold time $HOLD_S; graceful restart off; ipv4 { import all; export all; }; }"
    done
}

renumber_lan() { # N: the provider no longer has a route to it.
    local net=$lans.$((12 + $1))
    netlab_in wan ip route del "192.168.$((12 + $1)).0/24" &&
        netlab_in "gm$1" ip -batch - <<< "address flush lan0"$'\n'"address add $net.1/24 dev lan0" &&
        netlab_in "h$1" ip -batch - <<< "address flush eth0"$'\n'"address add $net.10/24 dev eth0"$'\n'"route add default via $net.1"
}

start_bgp_router() { # N
    local link=10.1.$((12 + $1))
    renumber_lan "$1" && start_router "$1" && run "gm$1" "apt-get install --no-install-recommends bird2" &&
        bgp_conf "$link.2" $((65000 + $1)) external "$link.1" > "$dir/gm$1/etc/bird/bird.conf" && move_to_vm "$1"
}

sessions_are_unbroken() {
    same_value "$(grep -c 'bgp[0-9]*: State changed to up' "$dir/provider.log")" 2 &&
        ! grep -E 'bgp[0-9]+: State changed to (stop|flush|down)' "$dir/provider.log"
}
routes_only_by_bgp() { on "gm$1" "ip -4 route" | tee "$dir/routes.out" | grep -q 'proto bird' && ! grep -Ev 'proto (bird|kernel)' "$dir/routes.out"; } # N
uses_xfrm() { on "gm$1" "gm-agent status --json" | json_test '.backend == "xfrm" and .state == "healthy"'; }                                      # N

step_bgp() {
    local n lans=10.168
    start_host "$(readme "deploy/container/quorate up" | sed -E 's|--protect [^ ]+|--protect 10.0.0.0/8|')"
    for n in 1 2; do require "router $n boots" start_bgp_router $n; done
    for n in 1 2; do require "its virtual machine has started" netlab_wait 60 on gm$n "systemctl is-active bird"; done
    bgp_conf 10.0.0.1 65000 external 10.1.1{3,4}.2 > "$dir/provider.conf"
    netlab_start provider wan bird -f -c "$dir/provider.conf" -s "$dir/provider.ctl"
    require "the sites learn each other's routes" netlab_wait 30 pings
    for n in 1 2; do check "router $n has no static route" routes_only_by_bgp $n; done
    require "a continuous ping crosses the WAN" traffic_start

    for n in 1 2; do
        if [ $n = 1 ]; then add_branch 1 "$(printed up "gm-agent enrol")"; else add_branch 2; fi
        check "the enrolment reports no failure" output_lacks FAILS cat "$dir/gm$n.out"
        check "enrolment $n interrupts the ping for less than the hold time" interrupted_at_most $((HOLD_S * 1000))
        check "no BGP session has dropped" sessions_are_unbroken
    done

    require "README: status leads to passive mode" take_step passive
    require "README: status leads to encrypt mode" take_step encrypt
    for n in 1 2; do require "the WAN of branch $n is recorded" netlab_capture wire$n wan gm$n; done
    check_network
    check "the network stays healthy for several hold times" stays_healthy 2 $((4 * HOLD_S))
    check "the steps to full encryption lost no packet" lost_nothing
    for n in 1 2; do
        check "branch $n uses xfrm" uses_xfrm $n
        check "it has sent no cleartext since the last step" encrypts_without_leak $n
    done
    check "no BGP session has dropped" sessions_are_unbroken
}

run_steps "live new bgp" "$@"
