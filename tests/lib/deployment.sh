# shellcheck shell=bash disable=SC2154,SC2034,SC2016
# A Docker host (ks1) and two branches on fresh machines, set up with the README's commands. Source it after machines.sh and release.sh.
commit=$(git -C "$root" rev-parse HEAD)
version=$(git -C "$root" show HEAD:base/version.h | sed -n 's/^#define QUORATE_VERSION "\(.*\)"$/\1/p')
build_options="export DEB_BUILD_OPTIONS='${DEB_BUILD_OPTIONS:-}'
    export QUORATE_BUILD_OPTIONS='--network host --build-arg http_proxy=http://127.0.0.1:3128'"
[[ ${DEB_BUILD_OPTIONS:-} != *noopt* ]] || build_options+="; QUORATE_BUILD_OPTIONS+=' --build-arg OPTIMIZATION=-O0'"

show() { sed 's/^/# /' "$dir/$1.out"; }                  # MACHINE: the output of its last "run"
in_source() { run "$1" "cd /quorate; $build_options; $2"; } # MACHINE SCRIPT
unpack() { # MACHINE COMMIT
    rm -rf "${dir:?}/$1/quorate" && git -C "$root" archive --prefix=quorate/ "$2" | tar -x -C "$dir/$1" || return
    [ ! -e "$dir/$1/quorate/deploy/toolchain" ] || { debian_toolchain "$dir/$1/quorate" && debian_toolchain_image "$dir/$1/quorate"; }
}

# sh_lines: prints the commands of the "sh" blocks on standard input.
sh_lines() { awk '/^ *```/ { code = $1 == "```sh"; next } code && NF { sub(/^ +/, ""); sub(/ +# .*/, ""); print }'; }
# starting_with WORDS: prints the first such line, or a failing command if there is none.
starting_with() { awk -v words="$1" '!found && index($0, words) == 1 { print; found = 1 } END { if (!found) print "echo missing: " words "; false" }'; }
deploy_section() { awk '/^## / { wanted = $0 == "## Deploy" } wanted' "$root/README.md"; }
readme() { deploy_section | sh_lines | starting_with "$1" | tee -a "$dir/readme.used"; } # WORDS
printed() { sed 's/^ *//' "$dir/$1.out" | starting_with "$2"; }                          # NAME WORDS

# ---- Docker host ----

docker_cache=''
install_docker() { run ks1 "apt-get install --no-install-recommends $*; systemctl start docker"; } # PACKAGE...

# install_builder CACHE PACKAGE...: Docker with a base image and the toolchain, and with the build cache that an earlier run left in $roots under that name.
install_builder() {
    docker_cache=$roots/docker-$1
    [ ! -d "$docker_cache" ] || mv "$docker_cache" "$dir/ks1/var/lib/docker" || return
    install_docker docker-buildx "${@:2}" && cp "$roots/trixie.tar" "$dir/ks1/base.tar" &&
        run ks1 "docker image inspect debian:trixie-slim || docker import /base.tar debian:trixie-slim" &&
        "$root/deploy/toolchain" --force > /dev/null && tar -C "$root/build/toolchain" -cf "$dir/ks1/toolchain.tar" . &&
        run ks1 "docker image inspect test-toolchain || docker import /toolchain.tar test-toolchain"
}

keep_build_cache() {
    [[ -n $docker_cache && ! -e $docker_cache ]] && run ks1 'docker ps -aq | xargs -r docker rm -f
        docker volume prune -af
        docker images -q "quorate/*" | sort -u | xargs -r docker rmi -f
        docker image prune -f
        docker builder prune -f --keep-storage 4GB
        systemctl stop docker.socket docker' && machine_halt ks1 && mv "$dir/ks1/var/lib/docker" "$docker_cache"
    docker_cache=''
}
finish() { keep_build_cache; machines_stop; e2e_end; }

is_healthy() { run ks1 "ksctl status" > /dev/null && grep -qx 'Status: healthy' "$dir/ks1.out" && grep -q "^Branches: $1 in total, $1 healthy" "$dir/ks1.out"; }
becomes_healthy() { netlab_wait 30 is_healthy "$1" || { show ks1; return 1; }; } # BRANCHES
curl_shows() { on ks1 "$1 -fsS" | json_test "$2" > /dev/null; }                  # CURL_LINE CONDITION

# ---- branches ----

without_values() { sed -E 's/( --server [^ ]+)+/ --server/; s/--token [^ ]+/--token/' <<< "$1"; }
for_branch() { sed -E "s/10\.1\.1[34]\.2/10.1.$((12 + $1)).2/"; } # N
install_copied_package() { run "gm$1" "cd; $(readme "apt install")"; } # N

# enrol N [LINE]: pastes the printed line, which the README abbreviates. By default, the README's command prints it.
enrol() {
    local line=${2:-}
    [ -n "$line" ] || { run ks1 "$(readme "ksctl enrol command" | for_branch "$1")" && line=$(printed ks1 "gm-agent enrol"); } || return
    [ "$(without_values "$line")" = "$(without_values "$(readme "gm-agent enrol")")" ] ||
        { echo "# the printed line differs from the README: $line"; return 1; }
    run "gm$1" "$line" && show "gm$1"
}

# ---- traffic ----

is_blocked() { ! pings > /dev/null; }
path_works() { run ks1 "$(readme "ksctl path")" && show ks1 && [ "$(grep -c -- ' -> .*: works$' "$dir/ks1.out")" = 2 ]; }

# wan_carries FILTER: the sites exchange packets in both directions, and all of them match.
wan_carries() {
    local file=$dir/wire.pcap status=0
    netlab_capture wire wan gm1 && netlab_in h1 ping -q -c 5 -i 0.2 -w 20 "$lans.14.10" > /dev/null || status=1
    netlab_stop wire INT
    [[ $status = 0 && $(netlab_count "$file" "src $lans.13.10") -ge 5 && $(netlab_count "$file" "src $lans.14.10") -ge 5 &&
        $(netlab_count "$file" "net $lans.0.0/16 and not ($1)") = 0 ]]
}

# One continuous ping between the LANs. Each measurement covers the requests since the previous one, so no loss goes unnoticed.
traffic_start() {
    traffic_measured=0
    : > "$dir/traffic.log"
    netlab_start traffic h1 ping -n -D -i 0.02 -c 720000 "$lans.14.10"
    netlab_wait 10 e2e_answers traffic 1
}

# interrupted_at_most MS: adds up the time between the replies before and after each run of lost packets. With 0, no packet may be lost.
interrupted_at_most() {
    local first=$traffic_measured lost gap_ms
    netlab_wait 30 e2e_answers traffic $(($(e2e_log_count traffic 'bytes from') + 150)) || { echo "# the traffic has stopped"; return 1; }
    read -r traffic_measured lost gap_ms < <(awk -v first="$first" '
        /bytes from.* ms/ {
            n = substr($6, length("icmp_seq=") + 1) + 0
            while (n < last - 32768) n += 65536 # The sequence number has 16 bits.
            time[n] = substr($1, 2) + 0
            if (n > last) last = n
        }
        END {
            for (n = (previous = first) + 1; n <= last; n++) {
                if (!(n in time)) { lost++; continue }
                if (n > previous + 1) gap += time[n] - time[previous]
                previous = n
            }
            printf "%d %d %d\n", last, lost, gap * 1000
        }' "$dir/traffic.log")
    echo "# $lost of $((traffic_measured - first)) packets lost; interrupted for $gap_ms ms"
    ((traffic_measured > first && gap_ms <= $1 && (lost == 0 || $1 > 0)))
}
lost_nothing() { interrupted_at_most 0; }

# ---- steps ----

# run_steps "STEP..." [STEP...]: runs the function step_STEP for the selected steps, or for all of them.
run_steps() {
    local all step
    read -ra all <<< "$1"
    shift
    [ $# -gt 0 ] || set -- "${all[@]}"
    for step; do
        [[ " ${all[*]} " = *" $step "* ]] || { echo "usage: $0 [STEP...]; the steps are: ${all[*]}" >&2; exit 2; }
    done
    require "a minimal Debian 13" machine_template
    for step; do
        echo "# step $step"
        netlab_up 2 3
        "step_$step"
        keep_build_cache
        # Each step gets a new network, because Docker and the agents leave firewall rules behind.
        machines_stop
        netlab_down
    done
    finish
}
