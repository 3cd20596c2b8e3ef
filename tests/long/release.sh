#!/usr/bin/env bash
# tests/long/release.sh [build] [deploy] [upgrade] - follows the release guide and the README on fresh Debian 13 machines; default: all steps.
#   build     runs deploy/release in a source archive of HEAD, and verifies the signatures and checksums
#   deploy    starts the key servers from the image, adds two branches with two commands each, and pings
#   upgrade   upgrades a running cluster and its branches from the packages of 0.4.0, through the repository
# The later steps use the release that the last "build" left in $QUORATE_ROOTS. DEB_BUILD_OPTIONS=noopt compiles faster.
# shellcheck disable=SC2016,SC2317 # Scripts are expanded on the machines, and functions are called through "check".
set -u
E2E=qrel
. "$(dirname "$0")/../lib/e2e.sh"
[ "$(id -u)" = 0 ] || skip "needs root"
command -v debootstrap > /dev/null || skip "debootstrap is not installed"
. "$root/tests/lib/machines.sh"
. "$root/tests/lib/release.sh"
readonly PREVIOUS=99b79a41 PREVIOUS_VERSION=0.4.0 PREVIOUS_LEVEL=4
www=$roots/release-www
old_packages=$roots/release-$PREVIOUS
version=$(git -C "$root" show HEAD:base/version.h | sed -n 's/^#define QUORATE_VERSION "\(.*\)"$/\1/p')
build_options="export DEB_BUILD_OPTIONS='${DEB_BUILD_OPTIONS:-}'
    export QUORATE_BUILD_OPTIONS='--network host --build-arg http_proxy=http://127.0.0.1:3128'"
[[ ${DEB_BUILD_OPTIONS:-} != *noopt* ]] || build_options+="; QUORATE_BUILD_OPTIONS+=' --build-arg OPTIMIZATION=-O0'"

readme() { code_block README.md "$@"; }
guide() { code_block docs/install/build-release.md "$@"; }
unpack() { mkdir "$dir/$1/src" && git -C "$root" archive "$2" | tar -x -C "$dir/$1/src"; } # MACHINE COMMIT
in_source() { run "$1" "cd /src; $2"; }                                                    # MACHINE SCRIPT
install_docker() { run "$1" "apt-get install --no-install-recommends docker.io docker-cli $2; systemctl start docker"; }
is_blocked() { ! pings; }

# ---- build ----

is_refused() { # MESSAGE SCRIPT
    ! on ks1 "cd /src; $2" > "$dir/ks1.out" 2>&1 && grep -q -- "$1" "$dir/ks1.out" && ! on ks1 'command -v gcc'
}

step_build() {
    require "a build machine boots" machine_start ks1
    require "it has a source archive" unpack ks1 HEAD
    require "it has Docker and GnuPG" install_docker ks1 "docker-buildx gpg gpg-agent"
    ln -f "$roots/trixie.tar" "$dir/ks1/base.tar" 2> /dev/null || cp "$roots/trixie.tar" "$dir/ks1/base.tar"
    require "Docker has a base image" run ks1 "docker import /base.tar debian:trixie-slim"
    check "a missing key is reported before anything is installed" is_refused "no secret key" "$(guide "Build and publish")"
    require "the user creates a key" run ks1 "gpg --batch --passphrase '' --quick-generate-key 'Packages <you@example.net>' ed25519 sign never"
    require "guide: build the release" in_source ks1 "$build_options; $(guide "Build and publish")"
    sed 's/^/# /' "$dir/ks1.out"
    check "guide: verify the files" run ks1 "cd /srv/www/quorate; export GNUPGHOME=\$(mktemp -d); $(guide "Verify downloaded files")"
    check "the checksums match and cover every file" run ks1 'cd /srv/www/quorate; sha256sum --strict -c SHA256SUMS
        diff <(cut -c 67- SHA256SUMS) <(find . -type f ! -name "SHA256SUMS*" -printf "%P\n" | sort)'
    check "the release has the keyring and the portable agent" run ks1 "cd /srv/www/quorate
        ls pool/quorate-archive-keyring_$version+*_all.deb portable/quorate-gm-agent{-$version.x86_64.rpm,_${version}_{amd64.deb,{amd64,source}.tar.gz}}"
    check "the portable agent runs and needs only glibc 2.34" run ks1 "cd /tmp; tar -xf /srv/www/quorate/portable/*_amd64.tar.gz
        agent=quorate-gm-agent-$version/files/usr/sbin/gm-agent; \$agent --version; /src/deploy/portable/check-binary \$agent"
    rm -rf "$www"
    require "the release is kept" cp -a "$dir/ks1/srv/www" "$www"
    machine_stop ks1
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

without_values() { sed -E 's/( --server [^ ]+)+/ --server/; s/--token [^ ]+/--token/' <<< "$1"; }
# The README's two commands, with the printed line in place of the abbreviated one.
add_branch() { # N
    local line commands
    run ks1 "$(readme "Add a branch" | sed "s/10.1.13.2/10.1.$((12 + $1)).2/")" || return
    line=$(grep '^ *gm-agent enrol' "$dir/ks1.out") || return
    mapfile -t commands < <(readme "Add a branch" 2)
    [[ ${#commands[@]} = 2 && $(without_values "$line") = "$(without_values "${commands[1]}")" ]] ||
        { echo "# the printed line differs from the README: $line"; return 1; }
    run "gm$1" "${commands[0]}" && run "gm$1" "$line" && sed 's/^/# /' "$dir/gm$1.out"
}

only_esp_crosses() {
    local file=$dir/wire.pcap
    netlab_capture wire wan gm1 && netlab_in h1 ping -q -c 5 -i 0.2 -w 20 192.168.14.10 > /dev/null || return
    netlab_stop wire INT
    [[ $(netlab_count "$file" 'esp and src 192.168.13.10') -ge 5 && $(netlab_count "$file" 'esp and src 192.168.14.10') -ge 5 &&
        $(netlab_count "$file" 'net 192.168.0.0/16 and not esp') = 0 ]]
}

step_deploy() {
    local n
    require "the release is served" serve_release
    require "a Docker host boots" machine_start ks1
    require "it has a source archive" unpack ks1 HEAD
    require "it has Docker and Compose, but no base image" install_docker ks1 "docker-compose curl"
    cp "$www"/quorate/quorate-ksd_*.tar.gz "$dir/ks1/src/"
    require "guide: start the key servers" in_source ks1 "$(guide "Use the image")"
    check "the printed curl line shows three servers of version $version" json_test "[.nodes[].version] == [range(3) | \"$version\"]" \
        < <(on ks1 "$(grep '^ *curl ' "$dir/ks1.out") -sS")
    for n in 1 2; do
        require "branch $n boots" machine_start gm$n
        [ $n != 1 ] || check "apt rejects an altered repository" rejects_altered_repository gm1
        require "branch $n has the repository" add_repository gm$n
        require "README: add branch $n" add_branch $n
    done
    check "the sites reach each other at once" pings
    check "the WAN carries only ESP between them" only_esp_crosses
    check "the agent reports its version and commit" same_value "$(on gm1 'gm-agent --version')" \
        "$(on ks1 'docker exec quorate-ks1 ksd --version' | sed 's/^ksd/gm-agent/' | grep -E " $version \(commit [0-9a-f]{12}\)$")"

    on gm2 "systemctl stop gm-agent"
    machine_halt gm2
    require "branch 2 boots again" machine_boot gm2
    check "traffic resumes without a command" netlab_wait 30 pings

    check "README: list and revoke branches" run ks1 "$(readme "List and revoke branches")"
    check "the revoked branch is cut off" is_blocked
}

# ---- upgrade ----

build_old_packages() {
    [ ! -d "$old_packages" ] || return 0
    machine_start ks3 && unpack ks3 $PREVIOUS &&
        in_source ks3 "$build_options; deploy/install-deps --package; deploy/debian/build" &&
        mv "$dir/ks3/src/build/deb" "$old_packages"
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
has_version_metric() { netlab_api "$1" /metrics | grep -q "^quorate_build_info{version=\"$2\""; }
upgrade() { add_repository "$1" && run "$1" "apt install ${*:2}; dpkg -s quorate-archive-keyring"; } # MACHINE PACKAGE...

rekey_count() { on "$1" "journalctl -u gm-agent" | grep -c GM_RECV_REKEY; }
has_more_rekeys() { [ "$(rekey_count "$1")" -gt "$2" ]; }
rekey_arrives() {
    local first second
    first=$(rekey_count gm1) second=$(rekey_count gm2)
    netlab_wait 60 on ks1 "ksctl rekey G1" && netlab_wait 60 has_more_rekeys gm1 "$first" && netlab_wait 60 has_more_rekeys gm2 "$second"
}

step_upgrade() {
    local n upgraded=0 cluster_id
    require "the release is served" serve_release
    require "the packages of $PREVIOUS build" build_old_packages
    for n in 1 2 3; do require "old key server $n runs" start_old_server $n; done
    require "they form a cluster" netlab_wait 30 servers_are ks1 3 0
    for n in 1 2; do require "old branch $n runs" start_old_branch $n; done
    require "the sites reach each other" netlab_wait 30 pings
    cluster_id=$(on ks1 "ksctl json cluster status" | jq .cluster_id)

    require "branch 1 is upgraded from the repository" upgrade gm1 quorate-gm-agent
    check "an old server lists both member versions" netlab_wait 30 members_are ks1 1 1
    require "traffic passes between an old and a new agent" netlab_wait 30 pings

    netlab_start ping h1 ping -i 0.2 192.168.14.10
    for n in 3 2 1; do
        ! cluster_is ks$n '.nodes[] | select(.self) | .primary' > /dev/null || check "ks$n steps down" run ks$n "ksctl cluster step-down"
        require "ks$n is upgraded from the repository" upgrade ks$n quorate-server quorate-cli
        upgraded=$((upgraded + 1))
        require "ks$n counts towards a quorum" netlab_wait 30 on ks$n "ksctl show voting"
        check "ks$n lists each server's version" netlab_wait 30 servers_are ks$n $((3 - upgraded)) $upgraded
        check "ks1 lists the same versions" netlab_wait 30 servers_are ks1 $((3 - upgraded)) $upgraded
        check "ks$n lists both member versions" netlab_wait 30 members_are ks$n 1 1
        check "its metrics have the version" has_version_metric $n "$version"
    done
    netlab_stop ping INT
    check "upgrading the servers lost no packet" each_answered "$dir/ping.log" 20
    check "the same cluster is at a higher level" netlab_wait 30 cluster_is ks1 ".cluster_id == $cluster_id and .cluster_id != null and .level > $PREVIOUS_LEVEL"

    require "branch 2 is upgraded from the repository" upgrade gm2 quorate-gm-agent
    check "both members report version $version" netlab_wait 30 members_are ks1 0 2
    check "a rekey reaches both" rekey_arrives
    check "the sites reach each other" netlab_wait 30 pings
    check "the WAN carries only ESP between them" only_esp_crosses
}

[ $# -gt 0 ] || set -- build deploy upgrade
for step; do
    declare -F "step_$step" > /dev/null || { echo "usage: $0 [build] [deploy] [upgrade]" >&2; exit 2; }
done
require "a minimal Debian 13" machine_template
for step; do
    netlab_up 2 3
    "step_$step"
    # Each step gets a new network, because Docker and the agents leave firewall rules behind.
    machines_stop
    netlab_down
done
finish
