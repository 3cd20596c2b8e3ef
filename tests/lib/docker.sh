# shellcheck shell=bash disable=SC2154,SC2034,SC2016
# Docker hosts for tests. Host N is a Docker daemon in the lab namespace ksN, with a private /etc/hosts. Source it after e2e.sh.
[ "$(id -u)" = 0 ] || skip "needs root"
for tool in dockerd docker debootstrap; do command -v $tool > /dev/null || skip "$tool is not installed"; done
if command -v docker-compose > /dev/null; then : "${COMPOSE:=docker-compose}"; else : "${COMPOSE:=docker compose}"; fi
$COMPOSE version > /dev/null 2>&1 || skip "compose is not installed"
. "$root/tests/lib/debian_base.sh"
dir=$NETLAB_DIR
clone=$dir/clone
export COMPOSE QUORATE_BUILD_OPTIONS="--network host --build-arg http_proxy=http://127.0.0.1:3128"
(ulimit -l unlimited) 2> /dev/null || export QUORATE_MEMLOCK=8388608

mkdir "$clone"
sed -n 's/^!//p' "$root/.dockerignore" |
    tar -C "$root" -c --ignore-failed-read --exclude=deploy/container/run .dockerignore -T - 2> /dev/null | tar -x -C "$clone"
printf '%s\n' '127.0.0.1 localhost' '10.1.11.2 ks1.example.net' '10.1.12.2 ks2.example.net' '10.1.21.2 ks3.example.net' > "$dir/hosts"
# A command prefix, to be used after "ip netns exec", which unshares the mount namespace.
with_hosts=(sh -c 'mount --bind "$0" /etc/hosts && exec "$@"' "$dir/hosts")

on() { # N COMMAND...
    nsenter -t "$(cat "$dir/docker$1.pid")" -n -m env -C "$clone" "HOME=$dir" "DOCKER_HOST=unix://$dir/d$1/sock" \
        "QUORATE_DIR=$dir/d$1/etc" "QUORATE_BIN_DIR=$dir/d$1/bin" "PATH=$dir/d$1/bin:$PATH" "${@:2}"
}

# Records the starts and stops of containers as they happen, because the daemon remembers only its last 256 events.
docker_watch() { # N
    on "$1" sh -c 'echo $$ > "$0"; exec "$@"' "$dir/events.pid" docker events --since "$(date +%s.%N)" -f event=start -f event=die \
        --format '{{.Action}} {{index .Actor.Attributes "com.docker.compose.service"}}' > "$dir/events" &
}
# Ends the recording, and prints the events of the key servers.
docker_restarts() { kill "$(< "$dir/events.pid")" && grep ' ks' "$dir/events" | paste -sd,; }

docker_start() { # N
    mkdir "$dir/d$1"
    nsenter "--net=/run/netns/$(netlab_ns "ks$1")" unshare -m "${with_hosts[@]}" dockerd --data-root "$dir/d$1/data" \
        --exec-root "$dir/d$1/x" --pidfile "$dir/d$1/pid" -H "unix://$dir/d$1/sock" > "$dir/d$1/log" 2>&1 &
    echo $! > "$dir/docker$1.pid"
    netlab_wait 40 on "$1" docker info || { tail -n 5 "$dir/d$1/log"; skip "a Docker daemon cannot run here"; }
}

docker_clean() {
    local n id
    for n in 1 2 3; do
        [ -e "$dir/docker$n.pid" ] || continue
        for id in $(on $n docker ps -aq); do
            on $n docker logs "$id" > "$dir/container-$id.log" 2>&1
            on $n docker rm -f "$id" > /dev/null
        done
    done
}
trap 'docker_clean; netlab_down; rm -rf --one-file-system "$dir"' EXIT
trap 'exit 1' INT TERM
finish() { docker_clean; e2e_end; }

# docker_proxy N: provides a proxy for apt, because the namespace has no route out.
docker_proxy() {
    if [ ! -e "$dir/proxy.pid" ]; then
        python3 "$root/tests/lib/apt_proxy.py" serve "$dir/proxy.sock" > /dev/null 2>&1 &
        echo $! > "$dir/proxy.pid"
    fi
    netlab_start "port$1" "ks$1" python3 "$root/tests/lib/apt_proxy.py" port "$dir/proxy.sock"
}

# docker_base N: provides the Dockerfile's base image, a minimal Debian 13, the toolchain and the proxy.
docker_base() {
    docker_proxy "$1"
    debian_tar trixie "$roots/trixie.tar" > "$dir/base.log" 2>&1 && on "$1" docker import "$roots/trixie.tar" debian:trixie-slim > /dev/null &&
        "$root/deploy/toolchain" --force >> "$dir/base.log" 2>&1 && debian_toolchain_image "$clone" &&
        tar -C "$root/build/toolchain" -c . | on "$1" docker import - test-toolchain > /dev/null
}

# docker_prebuilt_base N: provides the base image for docker_prebuilt, which is this machine's Debian release.
docker_prebuilt_base() {
    debian_base "$dir/base.log" && on "$1" docker import "$root/build/test-base.tar" prebuilt-base > /dev/null
}

# docker_prebuilt BIN [TREE]: rewrites the Dockerfile in TREE to take the programs from BIN, and their libraries from this machine,
# instead of compiling and downloading. The other instructions stay.
docker_prebuilt() {
    local tree=${2:-$clone} out tools
    out=$tree/deploy/prebuilt
    mapfile -t tools < <(command -v setcap ip ping curl openssl)
    ! grep -qw 'curl jq' "$tree/deploy/container/Dockerfile" || tools+=(/usr/bin/jq) # The jq on PATH may be a wrapper.
    mkdir -p "$out"/{build/bin,usr/local/bin,usr/lib}
    install "$1"/{ksd,ksctl,gm-agent} "$out/build/bin" # A test may have built them with umask 077.
    cp -L "${tools[@]}" "$out/usr/local/bin"
    ldd "$out"/build/bin/* "${tools[@]}" | awk '$2 == "=>" { print $3 }' | sort -u | xargs cp -L -t "$out/usr/lib"
    ln -sf /bin/true "$out/usr/local/bin/apt-get"
    sed -i -e '/ AS build$/,/^$/c FROM prebuilt-base AS build\nCOPY deploy/prebuilt /\nENV ASAN_OPTIONS=detect_leaks=0' \
        -e 's/^FROM ${BASE}/FROM build/' "$tree/deploy/container/Dockerfile"
    [ ! -e "$tree/deploy/portable/Dockerfile" ] || docker_without_package "$tree"
}

# docker_without_package [TREE]: makes the build of the branch package fail at once, which "quorate up" must survive.
# tests/long/first_branch.sh builds the package.
docker_without_package() { : > "${1:-$clone}/deploy/portable/Dockerfile"; }

# docker_quick_build: changes the Dockerfile to compile without optimization and in batches, which takes a tenth of the time.
# The compiler, the libraries and the final images stay as they are.
docker_quick_build() {
    local file=$clone/deploy/container/Dockerfile
    cp "$root/tests/lib/unity_build.py" "$clone/deploy/"
    sed -i -e 's|^RUN /src/deploy/install-deps .*|& \&\& apt-get install -y -qq --no-install-recommends python3 > /dev/null|' \
        -e 's|^ARG OPTIMIZATION=.*|ARG OPTIMIZATION=-O0|' \
        -e 's|cmake --build /build --target|cd /src \&\& deploy/unity_build.py /build|' "$file"
    grep -q unity_build "$file"
}

# docker_compose_proxy: gives the builds of the demo the same network settings as QUORATE_BUILD_OPTIONS.
docker_compose_proxy() {
    echo 'services: {prepare: &b {build: {network: host, args: {http_proxy: "http://127.0.0.1:3128"}}}, gm1: *b, h1: *b}' > "$dir/proxy.yaml"
    export COMPOSE_FILE=compose.yaml:$dir/proxy.yaml
}

# guide_commands PAGE HEADING: prints the "sh" blocks of a section of the manual, or a failing command if there are none.
guide_commands() {
    awk -v heading="## $2" '/^## / { wanted = $0 == heading }
        /^ *```/ { code = wanted && /```sh$/; indent = index($0, "`"); next }
        code { print substr($0, indent); found = 1 }
        END { if (!found) print "false" }' "$root/docs/$1"
}

# run_on N SCRIPT: the output goes to outN.log.
run_on() { on "$1" timeout 1800 bash -e -o pipefail -c "$2" > "$dir/out$1.log" 2>&1 < /dev/null; }
