# shellcheck shell=bash
# Builds the key server image and the branch package.

# Reduces the output of "docker build", with or without BuildKit, to its slow steps and to every tenth of the compilation.
show_build_progress() {
    local line shown=-1 text
    while IFS= read -r line; do
        text=''
        if [[ $line =~ \[([0-9]+)/([0-9]+)\]\ (Building|Linking) ]]; then
            if ((10 * BASH_REMATCH[1] / BASH_REMATCH[2] > shown)); then
                shown=$((10 * BASH_REMATCH[1] / BASH_REMATCH[2]))
                text="Compiling: $((10 * shown))%"
            fi
        elif [[ $line =~ ^(Step\ [0-9/]+\ :|#[0-9]+\ \[.*\])\ (.*) ]]; then
            case ${BASH_REMATCH[2]} in
            FROM*AS\ build | FROM*@sha256:*) text="Fetching the base image" ;;
            RUN*install-deps*) text="Installing the build tools" ;;
            RUN*deploy/toolchain*) text="Downloading the compiler" ;;
            RUN*portable/sysroot*) text="Downloading the agent's libraries" ;;
            RUN\ cmake* | RUN*portable/build*) text="Configuring the build" ;;
            RUN\ apt-get*) text="Installing the run-time libraries" ;;
            esac
        fi
        [ -z "$text" ] || printf '  %d:%02d  %s\n' $((SECONDS / 60)) $((SECONDS % 60)) "$text"
    done
}

docker_build() { # DESCRIPTION OPTION...
    local options log
    read -ra options <<< "${QUORATE_BUILD_OPTIONS:-}"
    log=$(mktemp -t quorate-build.XXXXXX) || return 1
    echo "Building $1. The first build takes a few minutes; its full output is in $log."
    if ! BUILDKIT_PROGRESS=plain docker build "${options[@]}" "${@:2}" "$clone" 2>&1 | tee "$log" | show_build_progress; then
        tail -n 20 "$log" >&2
        die "cannot build $1; see $log"
    fi
    rm "$log"
}

package_path() { realpath -m --relative-base=. "$clone/build/$PACKAGE"; }

# The directory belongs to the owner of the clone, whose own builds also use it. A failure leaves an earlier package intact.
package() {
    local file=$clone/build/$PACKAGE
    [ "$(uname -m)" = x86_64 ] || die "the branch package can be built only on amd64; see docs/install/build-release.md"
    docker_build "the branch package" -f "$clone/deploy/portable/Dockerfile" -t $PACKAGE_IMAGE || return 1
    [ -d "$clone/build" ] || install -d -o "$(stat -c %u "$clone")" -g "$(stat -c %g "$clone")" "$clone/build" || return 1
    if ! docker run --rm --network none --log-driver none $PACKAGE_IMAGE cat /$PACKAGE | install -m 0644 /dev/stdin "$file.new"; then
        rm -f "$file.new"
        die "cannot write $file"
    fi
    mv -T "$file.new" "$file" && echo "The branch package is $(package_path)."
}

memlock_limit() {
    local run=(docker run --rm --network none --entrypoint sh)
    if "${run[@]}" --ulimit memlock=-1 "$image" -c 'echo -1' 2> /dev/null; then return; fi
    # shellcheck disable=SC2016 # Expanded in the container.
    "${run[@]}" "$image" -c 'echo $(($(ulimit -l) * 1024))' || die "cannot run the image $image"
    echo "Warning: Docker cannot lift the locked-memory limit. Disable or encrypt swap to keep keys off the disk." >&2
}

# Builds or fetches the image of "up", and sets memlock.
prepare_image() {
    [ "$image" != "$LOCAL_IMAGE" ] || docker_build "$LOCAL_IMAGE" -f "$here/Dockerfile" --target ksd -t "$LOCAL_IMAGE"
    memlock=$(memlock_limit)
    image_has_jq || die "the image $image lacks jq, so it is older than this script; pass this release's image with --image"
}
