#!/usr/bin/env bash
# The demo of docs/install/containers.md: first as an upgrade of a deployment of the previous release, then from scratch.
# The current images are compiled by the Dockerfile, unless QUORATE_PREBUILT=1. The released images have this machine's
# Debian release, so on Debian 12 the upgrade also moves their volumes to Debian 13.
set -u
E2E=qdd
. "$(dirname "$0")/../lib/e2e.sh"
. "$root/tests/lib/docker.sh"
released=$("$root/tests/lib/released.sh" ca5a5827) || skip "release 0.7.0 cannot be built"
netlab_up 0 1
docker_start 1
require "a base image for the release" docker_prebuilt_base 1
[ -n "${QUORATE_PREBUILT:-}" ] || require "a base image" docker_base 1

demo() { no_proxy=127.0.0.1 run_on 1 "$(guide_commands install/containers.md "Run the demo" | sed "s|docker compose|$COMPOSE|")"; }
compose() { run_on 1 "cd deploy/container; $COMPOSE $*"; }
id_of() { on 1 docker ps -q --filter "label=com.docker.compose.service=$1"; }
inside() { on 1 docker exec "$(id_of "$1")" "${@:2}"; }
cluster_is() { inside "$1" ksctl json cluster status | json_test "$2"; }
members() { inside "$1" ksctl show crypto gdoi ks members summary | grep -c '^ *10\.48\.0\.2[12] '; }
replace_all() {
    for n in 1 2 3; do require "ks$n is replaced" run_on 1 "deploy/container/replace $n"; done
    check "no old server remains" netlab_wait 10 cluster_is ks3 '.nodes | length == 3'
    check "the new servers know both members" [ "$(members ks3)" = 2 ]
}

git -C "$root" archive ca5a5827 deploy/container | tar -x -C "$clone"
docker_prebuilt "$released"
docker_compose_proxy
require "the released demo starts" demo
require "it has three voters" netlab_wait 30 cluster_is ks3 '.voters == 3'
cluster=$(cluster_is ks1 .cluster_id)
user=$(inside ks1 id)
require "its branches stop, so that they cannot register again" compose stop gm1 gm2

tar -C "$root" -c --exclude=run deploy/container | tar -x -C "$clone"
rm -r "$clone/deploy/prebuilt"
[ -z "${QUORATE_PREBUILT:-}" ] || docker_prebuilt "$NETLAB_BIN"
require "the current image builds" run_on 1 "docker build $QUORATE_BUILD_OPTIONS -f deploy/container/Dockerfile --target ksd -t quorate/ksd ."
require "the current compose file starts on the old volumes and settings" compose up -d ks1 ks2 ks3
for n in 1 2 3; do
    require "ks$n is upgraded, in the same cluster" netlab_wait 30 cluster_is ks$n ".cluster_id == $cluster"
    check "ks$n has kept both members" [ "$(members ks$n)" = 2 ]
    check "ks$n has the same user and group IDs" same_value "$(inside ks$n id)" "$user"
done
require "guide: upgrade" compose up -d --build --remove-orphans
check "the upgraded branches exchange traffic" inside h1 ping -q -c 1 -w 120 192.168.14.10
replace_all

require "the deployment is deleted" compose down -v -t 2
rm -r "$clone/deploy/container/run"
require "the images are untagged" run_on 1 "docker rmi --no-prune quorate/ksd quorate/gm-agent quorate/host"
require "guide: run the demo" demo
require "it has three voters" netlab_wait 30 cluster_is ks3 '.voters == 3'
check "the traffic is encrypted" inside gm1 sh -c 'gm-agent show crypto ipsec sa | grep -q "#pkts encaps: [1-9]"'
cannot() { ! on 1 docker exec -u "$1" "$(id_of gm1)" "${@:2}" > /dev/null 2>&1; }
check "gm-agent is process 1" inside gm1 grep -qx gm-agent /proc/1/comm
check "it has only CAP_NET_ADMIN and CAP_NET_RAW" inside gm1 grep -q '^CapEff:.0*3000$' /proc/1/status
check "core dumps are disabled" inside gm1 grep -q '^Max core file size *0 *0 ' /proc/1/limits
check "its image is read-only" cannot 0 touch /usr/x
check "root cannot read its memory" cannot 0 head -c 1 /proc/1/environ
check "other users cannot read its key" cannot 1000 cat /run/secrets/psk
check "other users cannot query it" cannot 1000 gm-agent show crypto gdoi
is_healthy() { [ "$(on 1 docker inspect -f '{{.State.Health.Status}}' "$(id_of "$1")")" = healthy ]; }
for name in ks1 gm1; do check "Docker reports $name as healthy" netlab_wait 30 is_healthy $name; done
replace_all
check "traffic still passes" inside h1 ping -q -c 1 -w 10 192.168.14.10
finish
