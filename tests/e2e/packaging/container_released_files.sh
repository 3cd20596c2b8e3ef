#!/usr/bin/env bash
# "quorate up" upgrades a deployment of 0.7.0: one server at a time at cluster level 7, and all together below it.
# For the latter, 0.7.0 runs on the recorded files of 0.6.0, and stays at their level because one server is down.
set -u
E2E=qdu
. "$(dirname "$0")/../../lib/e2e.sh"
. "$root/tests/lib/docker.sh"
. "$root/tests/lib/container_guide.sh"
released=$("$root/tests/lib/released.sh" ca5a5827) || skip "release 0.7.0 cannot be built"
etc=$dir/d1/etc
git -C "$root" archive --prefix=old/ ca5a5827 deploy | tar -x -C "$dir"
docker_prebuilt "$released" "$dir/old"
docker_prebuilt "$NETLAB_BIN"
netlab_up 0 1
docker_start 1
require "a base image" docker_prebuilt_base 1
quorate() { run_on 1 "deploy/container/quorate $*"; }
has_level() { ks 1 "$1" json cluster status | json_test ".level | IN($2)"; }
deployment() { on 1 docker ps -a --format '{{.ID}} {{.State}}' && on 1 docker images -q quorate/ksd && cat "$etc"/{.env,bin/*} | cksum; }

require "0.7.0 starts" run_on 1 "$dir/old/deploy/container/quorate up --no-package --protect 10.0.0.0/8 && docker tag quorate/ksd old"
before=$(deployment)
check "a command that needs jq names the old script" rejects 1 "or run: $etc/bin/quorate enrol" "enrol 10.1.13.2"
check "which works" run_on 1 "$etc/bin/quorate enrol 10.1.13.2"
check "the old image is refused" rejects 1 "lacks jq" "up --image old"
check "these refusals change nothing" same_value "$(deployment)" "$before"
check "the ACL of servers without jq is compared" rejects 1 "differs from the ACL" "up --protect 172.16.0.0/12"
docker_watch 1
require "the upgrade from level 7 succeeds" quorate up --no-package --protect 10.0.0.0/8 --branch 10.1.13.2
check "it finds the branch's unused token" printed 1 "This token replaces"
check "it restarts one server at a time" same_value "$(docker_restarts)" "die ks3,start ks3,die ks2,start ks2,die ks1,start ks1"
check "the wrapper runs the new copy of the script" run_on 1 "cmp deploy/container/quorate $etc/bin/quorate && ksctl branch remove 10.1.13.2"
check "up does not readmit that branch" quorate "up --no-package --branch 10.1.13.2 | grep 'was removed'"

# The recorded servers need their addresses, and a time at which their certificates were valid. A program with a file capability
# ignores LD_PRELOAD, so they run the copy without one.
require "the servers stop" quorate down
tar -xzf "$root/tests/vectors/e5e6998d-files.tar.gz" -C "$dir/old"
netlab_in ks1 sysctl -qw net.ipv4.ip_unprivileged_port_start=848
echo services: > "$etc/compose.override.yaml"
for n in 1 2 3; do
    address=$(netlab_ks_net $n).2 volume=$dir/d1/data/volumes/quorate_ks$n/_data
    netlab_in ks1 ip address add "$address/32" dev lo
    echo "$address ks$n.test" >> "$dir/hosts"
    find "$volume" -mindepth 1 -delete && cp -aT "$dir/old/ks$n.data" "$volume" && chown -R 848:848 "$volume"
    cp "$dir/old/ks$n.key" "$etc/ks$n/node.key"
    gcc -shared -fPIC "$root/tests/lib/wall_offset.c" -o "$etc/ks$n/wall_offset.so"
    python3 -c 'import struct, sys; sys.stdout.buffer.write(struct.pack("q", int(sys.argv[1])))' \
        $(($(cat "$dir/old/expected/time_s") + 10 - $(date +%s))) > "$etc/ks$n/offset"
    echo "  ks$n: {entrypoint: [ksd], environment: {LD_PRELOAD: /etc/quorate/wall_offset.so, WALL_OFFSET: /etc/quorate/offset,
        KSD_CLUSTER_LISTEN: $address, KSD_CLUSTER_ADVERTISE: ks$n.test, KSD_CLUSTER_PORT: 8481,
        KSD_CLUSTER_PEERS: 'ks1.test,ks2.test,ks3.test'}}" >> "$etc/compose.override.yaml"
done
require "two servers of 0.7.0 start on the recorded files" run_on 1 "docker tag quorate/ksd new && docker tag old quorate/ksd && deploy/container/quorate compose up -d ks1 ks2"
for n in 1 2; do require "ks$n is ready" netlab_wait 60 ks 1 $n show readyz; done
require "at level 6" has_level 1 6

sed -i 's/^COMPOSE_PROFILES=.*/COMPOSE_PROFILES=ks1/' "$etc/.env"
before=$(deployment)
check "a host with one server is refused, with the procedure" rejects 1 "On every host.* down" up
check "before anything changes" same_value "$(deployment)" "$before"
on 1 docker tag new quorate/ksd # as after an "up" that has built the image and then rejected an option
check "no server is replaced with the new image" rejects 1 "level is below 7; first run" "replace 1"
sed -i 's/^COMPOSE_PROFILES=.*/COMPOSE_PROFILES=ks1,ks2,ks3/' "$etc/.env"
# The recording of ks3 is an outdated copy, so this does not wait for that server.
require "a single host is upgraded" quorate up --no-package --wait 0
check "it says that the servers restart together" printed 1 "The cluster level is below 7"
for n in 1 2; do check "ks$n is ready again" netlab_wait 60 ks 1 $n show readyz; done
check "at level 7, or at 8 if ks3 has answered too" has_level 1 7,8
check "destroy removes the copy of the script" quorate "destroy --yes && test ! -e $etc/bin"
finish
