#!/usr/bin/env bash
# tests/long/release.sh [STEP...] - follows the release and upgrade guides on fresh Debian 13 machines; default: all steps.
#   build       runs deploy/release in a source archive of HEAD, and verifies the signatures and checksums
#   deploy      starts the key servers from the image, adds a branch from the repository, and moves one there from the copied package
#   upgrade     upgrades a cluster and its branches from the packages of the previous release, through the repository and under traffic
#   containers  upgrades the containers of the previous release with "quorate up", and the branches with the copied package, under traffic
# "deploy" and "upgrade" use the release that the last "build" left in $QUORATE_ROOTS, which also keeps the old packages and Docker's
# build cache. DEB_BUILD_OPTIONS=noopt compiles faster.
# shellcheck disable=SC2016,SC2317 # Scripts are expanded on the machines, and functions are called through "check".
set -u
E2E=qrel
. "$(dirname "$0")/../lib/e2e.sh"
[ "$(id -u)" = 0 ] || skip "needs root"
command -v debootstrap > /dev/null || skip "debootstrap is not installed"
. "$root/tests/lib/machines.sh"
. "$root/tests/lib/release.sh"
. "$root/tests/lib/deployment.sh"
. "$root/tests/lib/previous_release.sh"
level=$(git -C "$root" show HEAD:storage/levels.h | sed -n 's/^ *CLUSTER_LEVEL = \([0-9]*\),.*/\1/p')
# The user backend blocks traffic while the agent restarts. This allows for a busy machine, but not for a registration that times out.
readonly RESTART_MS=5000
www=$roots/release-www
old_packages=$roots/release-$PREVIOUS_RELEASE

guide() { code_block docs/install/build-release.md "$@"; }
upgrade_guide() { sh_lines < "$root/docs/maintain/upgrade.md" | starting_with "$1"; } # WORDS

# ---- build ----

is_refused() { # MESSAGE SCRIPT
    ! on ks1 "cd /quorate; $2" > "$dir/ks1.out" 2>&1 && grep -q -- "$1" "$dir/ks1.out" && ! on ks1 'command -v gcc'
}

step_build() {
    require "a build machine boots" machine_start ks1
    require "it has a source archive" unpack ks1 "$commit"
    require "it has Docker, a base image and GnuPG" install_builder release docker.io docker-cli gpg gpg-agent
    check "a missing key is reported before anything is installed" is_refused "no secret key" "$(guide "Build and publish")"
    require "the user creates a key" run ks1 "gpg --batch --passphrase '' --quick-generate-key 'Packages <you@example.net>' ed25519 sign never"
    require "guide: build the release" in_source ks1 "$(guide "Build and publish")"
    show ks1
    check "guide: verify the files" run ks1 "cd /srv/www/quorate; export GNUPGHOME=\$(mktemp -d); $(guide "Verify downloaded files")"
    check "the checksums match and cover every file" run ks1 'cd /srv/www/quorate; sha256sum --strict -c SHA256SUMS
        diff <(cut -c 67- SHA256SUMS) <(find . -type f ! -name "SHA256SUMS*" -printf "%P\n" | sort)'
    check "the release has the keyring and the portable agent" run ks1 "cd /srv/www/quorate
        ls pool/quorate-archive-keyring_$version+*_all.deb portable/quorate-gm-agent{-$version.x86_64.rpm,_${version}_{amd64.deb,{amd64,source}.tar.gz}}"
    check "the portable agent runs and needs only glibc 2.34" run ks1 "cd /tmp; tar -xf /srv/www/quorate/portable/*_amd64.tar.gz
        agent=quorate-gm-agent-$version/files/usr/sbin/gm-agent; \$agent --version; /quorate/deploy/portable/check-binary \$agent"
    rm -rf "$www"
    require "the release is kept" cp -a "$dir/ks1/srv/www" "$www"
}

# ---- deploy ----

serve_release() {
    [ -s "$www/quorate/SHA256SUMS" ] || { echo "# run the step 'build' first"; return 1; }
    rm -rf "$dir/www" && cp -a "$www" "$dir/www"
    release_serve
}
add_repository() { cp "$www/quorate/quorate.sources" "$dir/$1/etc/apt/sources.list.d/" && run "$1" "apt update --error-on=any"; }

rejects_altered_repository() { # MACHINE
    local index=("$dir"/www/quorate/dists/*/InRelease) status=0
    sed -i.signed 's/^Label: .*/Label: altered/' "${index[0]}"
    ! add_repository "$1" > /dev/null && grep -q 'is not signed' "$dir/$1.out" || status=1
    mv "${index[0]}.signed" "${index[0]}"
    return $status
}

agent_package() { on "$1" "dpkg-query -W -f '\${Version}' quorate-gm-agent"; }               # MACHINE
agent_is_current() { on "$1" 'cmp /usr/sbin/gm-agent /proc/$(systemctl show -P MainPID gm-agent)/exe'; } # MACHINE
upgrade() { add_repository "$1" && run "$1" "$(upgrade_guide "apt install $2"); dpkg -s quorate-archive-keyring"; } # MACHINE PACKAGE

step_deploy() {
    local n curl
    require "the release is served" serve_release
    require "a Docker host boots" machine_start ks1
    require "it has a source archive" unpack ks1 "$commit"
    require "it has Docker and Compose, but no base image" install_docker docker.io docker-cli docker-compose curl
    cp "$www"/quorate/quorate-ksd_*.tar.gz "$dir/ks1/quorate/"
    require "guide: start the key servers" in_source ks1 "$(guide "Use the image")"
    curl=$(printed ks1 "curl ")
    check "the printed curl line shows a healthy cluster" netlab_wait 30 curl_shows "$curl" '.state == "healthy"'
    check "it has three servers of version $version" curl_shows "${curl/health/cluster}" "[.nodes[].version] == [range(3) | \"$version\"]"
    for n in 1 2; do require "branch $n boots" machine_start gm$n; done
    check "apt rejects an altered repository" rejects_altered_repository gm1
    require "branch 1 has the repository" add_repository gm1
    require "branch 1 installs the agent from it" run gm1 "apt install quorate-gm-agent"
    cp "$www"/quorate/portable/*.deb "$dir/gm2/root/quorate-gm-agent.deb"
    require "README: branch 2 installs the copied package" install_copied_package 2
    for n in 1 2; do require "README: enrol branch $n" enrol $n; done
    check "the sites reach each other at once" pings
    check "the WAN carries only ESP between them" wan_carries esp
    check "the agent reports its version and commit" same_value "$(on gm1 'gm-agent --version')" \
        "$(on ks1 'docker exec quorate-ks1 ksd --version' | sed 's/^ksd/gm-agent/' | grep -E " $version \(commit [0-9a-f]{12}\)$")"

    require "a continuous ping runs" traffic_start
    require "the WAN is recorded" netlab_capture wire2 wan gm2
    require "branch 2 moves to the repository" upgrade gm2 quorate-gm-agent
    check "it has the same package as branch 1" same_value "$(agent_package gm1)" "$(agent_package gm2)"
    check "it runs that package's agent" netlab_wait 10 agent_is_current gm2
    check "the move interrupts the ping only for a restart" interrupted_at_most $RESTART_MS
    check "it sent no cleartext" encrypts_without_leak 2
    check "both branches are healthy" becomes_healthy 2
    netlab_stop traffic

    on gm2 "systemctl stop gm-agent"
    machine_halt gm2
    require "branch 2 boots again" machine_boot gm2
    check "traffic resumes without a command" netlab_wait 30 pings

    check "README: list and revoke branches" run ks1 "$(readme "ksctl branch list"); $(readme "ksctl branch remove")"
    check "the revoked branch is cut off" is_blocked
}

# ---- upgrade ----

build_old_packages() {
    [ ! -d "$old_packages" ] || return 0
    machine_start ks3 && unpack ks3 "$PREVIOUS_RELEASE" &&
        in_source ks3 "deploy/install-deps --package; deploy/debian/build" &&
        mv "$dir/ks3/quorate/build/deb" "$old_packages"
}
install_old() { # MACHINE PACKAGE...
    local name
    machine_start "$1" || return
    for name in "${@:2}"; do cp "$old_packages/$name"_*.deb "$dir/$1/var/tmp/" || return; done
    run "$1" "apt-get install --no-install-recommends /var/tmp/*.deb"
}

start_old_server() { # N
    local address groups=''
    address=$(netlab_ks_net "$1").2
    [ "$1" != 1 ] || groups='groups = ( { name = "G1"; identity = 3333; server_address = "10.1.11.2";
        policy = ( { src = "192.168.0.0/16"; dst = "192.168.0.0/16"; } ); } );'
    install_old "ks$1" quorate-server quorate-cli || return
    echo "node = { listen = \"$address\"; }; cluster = { listen = \"$address\"; }; $groups" > "$dir/ks$1/etc/quorate/ksd.conf"
    run "ks$1" "chgrp quorate /etc/quorate/ksd.conf; chmod 0640 /etc/quorate/ksd.conf; systemctl enable --now ksd" || return
    if [ "$1" = 1 ]; then run ks1 "ksctl cluster init"; else run "ks$1" "ksctl cluster join 10.1.11.2 $(on ks1 'ksctl cluster token')"; fi &&
        netlab_wait 30 on "ks$1" "ksctl show readyz"
}

start_old_branch() { # N
    install_old "gm$1" quorate-gm-agent && run "gm$1" "echo 1 > /proc/sys/net/ipv4/ip_forward
        gm-agent enrol --server 10.1.11.2 --token $(on ks1 "ksctl enrol token G1 10.1.$((12 + $1)).2") --wan wan0 --lan lan0
        systemctl enable --now gm-agent"
}

cluster_is() { on "$1" "ksctl json cluster status" | json_test "$2"; } # MACHINE CONDITION
# versions_are OLD NEW: turns the numbers of old and new programs into a jq condition on a list of versions.
versions_are() { echo "sort == [(range($1) | \"$PREVIOUS_VERSION\"), (range($2) | \"$version\")]"; }
servers_are() { cluster_is "$1" ".voters == 3 and all(.nodes[]; .self or .connected) and ([.nodes[].version] | $(versions_are "$2" "$3"))"; }
members_are() { on "$1" "ksctl json show crypto gdoi ks members" | json_test "[.. | objects | select(has(\"identity\") and has(\"datapath\")) | .version] | $(versions_are "$2" "$3")"; }
# Until its version is raised, only the commit distinguishes this build from the previous release.
is_this_build() { on "$1" "$2 --version" | grep -F "(commit ${commit:0:12})"; } # MACHINE PROGRAM
has_version_metric() { netlab_api "$1" /metrics | grep -q "^quorate_build_info{version=\"$2\""; }

rekey_count() { on "$1" "journalctl -u gm-agent" | grep -c GM_RECV_REKEY; }
has_more_rekeys() { [ "$(rekey_count "$1")" -gt "$2" ]; }
rekey_arrives() {
    local first second
    first=$(rekey_count gm1) second=$(rekey_count gm2)
    netlab_wait 60 on ks1 "ksctl rekey G1" && netlab_wait 60 has_more_rekeys gm1 "$first" && netlab_wait 60 has_more_rekeys gm2 "$second"
}

# Adds two old branches to the old cluster and starts the traffic. Sets $cluster_id.
before_upgrade() {
    local n
    require "three old servers form a cluster" netlab_wait 30 servers_are ks1 3 0
    require "it is at level $PREVIOUS_LEVEL" netlab_wait 30 cluster_is ks1 ".level == $PREVIOUS_LEVEL"
    cluster_id=$(on ks1 "ksctl json cluster status" | jq .cluster_id)
    for n in 1 2; do require "old branch $n runs" start_old_branch $n; done
    require "both are healthy" becomes_healthy 2
    require "the sites reach each other" netlab_wait 30 pings
    for n in 1 2; do require "the WAN of branch $n is recorded" netlab_capture wire$n wan gm$n; done
    require "a continuous ping runs" traffic_start
}

after_servers() {
    check "the same cluster is at level $level" netlab_wait 30 cluster_is ks1 ".cluster_id == $cluster_id and .cluster_id != null and .level == $level"
    check "upgrading the servers lost no packet" lost_nothing
    check "a rekey reaches both branches" rekey_arrives
    check "that lost no packet" lost_nothing
}

after_branch() { # N: the branches are upgraded in order
    check "branch $1 runs this build" netlab_wait 10 is_this_build "gm$1" '/proc/$(systemctl show -P MainPID gm-agent)/exe'
    check "ks1 lists each branch's version" netlab_wait 30 members_are ks1 $((2 - $1)) "$1"
    check "upgrading branch $1 interrupts the ping only for a restart" interrupted_at_most $RESTART_MS
}

after_upgrade() {
    local n
    check "a rekey reaches both new agents" rekey_arrives
    check "the cluster and both branches are healthy" becomes_healthy 2
    check "README: ksctl path works in both directions" path_works
    check "no further packet was lost" lost_nothing
    check "the WAN carries only ESP between the sites" wan_carries esp
    for n in 1 2; do check "branch $n sent no cleartext during the upgrade" encrypts_without_leak $n; done
}

step_upgrade() {
    local n upgraded=0 cluster_id
    require "the release is served" serve_release
    require "the packages of $PREVIOUS_RELEASE build" build_old_packages
    for n in 1 2 3; do require "old key server $n runs" start_old_server $n; done
    before_upgrade

    # The guide upgrades the servers first. One branch goes ahead, so that a new agent also meets old servers.
    require "branch 1 is upgraded from the repository" upgrade gm1 quorate-gm-agent
    after_branch 1

    for n in 3 2 1; do
        ! cluster_is ks$n '.nodes[] | select(.self) | .primary' > /dev/null || check "ks$n steps down" run ks$n "ksctl cluster step-down"
        require "ks$n is upgraded from the repository" upgrade ks$n quorate-server
        upgraded=$((upgraded + 1))
        require "ks$n counts towards a quorum" netlab_wait 30 on ks$n "ksctl show voting"
        check "it runs this build" is_this_build ks$n '/proc/$(systemctl show -P MainPID ksd)/exe'
        check "ks$n lists each server's version" netlab_wait 30 servers_are ks$n $((3 - upgraded)) $upgraded
        check "ks1 lists the same versions" netlab_wait 30 servers_are ks1 $((3 - upgraded)) $upgraded
        check "ks$n lists both member versions" netlab_wait 30 members_are ks$n 1 1
        check "its metrics have the version" has_version_metric $n "$version"
    done
    for n in 1 2 3; do check "ks$n takes backups" run ks$n "systemctl is-active quorate-backup.timer; systemctl start quorate-backup
        ksd --check \$(ls /var/lib/quorate-timers/backup/*.backup | tail -n 1) | grep verified"; done
    after_servers

    require "branch 2 is upgraded from the repository" upgrade gm2 quorate-gm-agent
    after_branch 2
    after_upgrade
}

# ---- containers ----

step_containers() {
    local n cluster_id curl
    require "the packages of $PREVIOUS_RELEASE build" build_old_packages
    require "a Docker host boots" machine_start ks1
    require "it has Docker, Compose and a base image" install_builder release docker.io docker-cli docker-compose curl
    require "it has the source of $PREVIOUS_VERSION" unpack ks1 "$PREVIOUS_RELEASE"
    require "the old key servers start" in_source ks1 "deploy/container/quorate up --network new --protect 192.168.0.0/16"
    curl=$(printed ks1 "curl " | sed 's|/v1/health|/v1/cluster|')
    on ks1 "mkdir /root/client; cp /etc/quorate-docker/{ca.pem,viewer.token} /root/client"
    before_upgrade

    require "the host has the new source" unpack ks1 "$commit"
    require "guide: upgrade the containers" in_source ks1 "$(upgrade_guide "deploy/container/quorate up")"
    show ks1
    check "three servers of version $version are connected" netlab_wait 30 servers_are ks1 0 3
    for n in 1 2 3; do check "ks$n runs this build" is_this_build ks1 "docker exec quorate-ks$n ksd"; done
    check "they are named ks1 to ks3" netlab_wait 30 cluster_is ks1 '[.nodes[].name] | sort == ["ks1", "ks2", "ks3"]'
    check "an API client keeps its access" curl_shows "${curl//\/etc\/quorate-docker//root/client}" ".cluster_id == $cluster_id"
    check "the host takes backups" netlab_wait 60 on ks1 'ksd --check $(ls /etc/quorate-docker/timers/backup/*.backup | tail -n 1) | grep verified'
    after_servers

    for n in 1 2; do
        cp "$dir/ks1/quorate/build/quorate-gm-agent.deb" "$dir/gm$n/root/"
        require "guide: branch $n is upgraded with the copied package" run gm$n "cd; $(upgrade_guide "apt install ./")"
        after_branch $n
    done
    after_upgrade
}

run_steps "build deploy upgrade containers" "$@"
