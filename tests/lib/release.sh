# shellcheck shell=bash disable=SC2154,SC2034
# What deploy/release and deploy/portable/build produce, for the tests that install it. Source it after e2e.sh and debian_base.sh.

# code_block PAGE HEADING [N]: prints the Nth "sh" block of a section, or a failing command if there is none.
code_block() {
    awk -v heading="$2" -v nth="${3:-1}" '!code && sub(/^#+ /, "") { wanted = $0 == heading }
        /^ *```/ { code = wanted && $1 == "```sh" && ++blocks == nth; next }
        code { print; found = 1 }
        END { if (!found) print "false" }' "$root/$1"
}

# Sets $release to a release of this tree for this machine's Debian, without the image and the portable agent. Its key is discarded.
# The result is reused until the tree changes. QUORATE_RELEASE=DIR names one that is built already.
release_build() {
    local state status=0
    release=${QUORATE_RELEASE:-$roots/test-release}
    state=$({ git -C "$root" rev-parse HEAD; git -C "$root" diff HEAD; } | sha256sum)
    [[ -z ${QUORATE_RELEASE:-} && $(cat "$release.state" 2> /dev/null) != "$state" ]] || { [ -s "$release/SHA256SUMS" ]; return; }
    rm -rf "$release" "$release.state"
    local -x GNUPGHOME
    GNUPGHOME=$(mktemp -d)
    gpg --quiet --batch --passphrase '' --quick-generate-key test@example.net ed25519 sign never &&
        "$root/deploy/release" --key test@example.net --url http://apt.example.net/quorate --no-image --no-portable "$release" &&
        echo "$state" > "$release.state" || status=1
    gpgconf --kill gpg-agent
    rm -rf "$GNUPGHOME"
    return $status
}

# Serves $NETLAB_DIR/www at http://apt.example.net/.
release_serve() {
    netlab_start web ks1 python3 -m http.server --bind 10.1.11.2 --directory "$NETLAB_DIR/www" 80
    netlab_wait 10 netlab_in wan curl -fsS --noproxy '*' http://10.1.11.2/
}

# portable_build OUT: only what has changed since the last call is compiled. QUORATE_PORTABLE=DIR names a result to copy instead.
portable_build() {
    [ -z "${QUORATE_PORTABLE:-}" ] || { cp -rT "$QUORATE_PORTABLE" "$1"; return; }
    "$root/deploy/install-deps" --portable && "$root/deploy/portable/build" --work "$roots/portable-work" "$1" > /dev/null
}

lans=192.168 # The LAN of site N is $lans.(12 + N).0/24.
pings() { netlab_in h1 ping -q -c 1 -W 1 "$lans.14.10"; }

# watch_wan N: sends a steady stream from site N to the other site, and records what leaves branch N.
# With a deadline instead of a count, ping would end at the first ICMP error.
watch_wan() {
    netlab_capture "wire$1" wan "gm$1" && netlab_start "stream$1" "h$1" ping -n -q -i 0.01 -c 90000 "$lans.$((15 - $1)).10"
}
cleartext_count() { netlab_count "$NETLAB_DIR/wire$1.pcap" "src $lans.$((12 + $1)).10 and not esp"; } # N
esp_count() { netlab_count "$NETLAB_DIR/wire$1.pcap" "src $lans.$((12 + $1)).10 and esp"; }           # N
has_more_esp() { [ "$(esp_count "$1")" -gt "$2" ]; }                                                    # N COUNT
sees_cleartext() { [ "$(cleartext_count "$1")" -gt 0 ]; }                                               # N

# encrypts_without_leak N: the sites reach each other, the capture is current, and it has no cleartext since watch_wan.
encrypts_without_leak() {
    netlab_wait 30 pings && netlab_wait 10 has_more_esp "$1" "$(esp_count "$1")" || { echo "# no encrypted traffic"; return 1; }
    ! sees_cleartext "$1" || { echo "# $(cleartext_count "$1") packets left in cleartext"; return 1; }
}
