#!/usr/bin/env bash
# The publisher extends and then replaces a signing key that expires, and apt keeps working on Debian 12 (gpgv) and 13 (sqv).
# Both machines begin as one that was set up from 0.4.0: the key is embedded in quorate.sources, and there is no keyring package.
# shellcheck disable=SC2016,SC2317 # Scripts are expanded on the machines, and functions are called through "check".
set -u
E2E=qkey
. "$(dirname "$0")/../lib/e2e.sh"
[ "$(id -u)" = 0 ] || skip "needs root"
for tool in debootstrap gpg; do command -v $tool > /dev/null || skip "$tool is not installed"; done
. "$root/tests/lib/machines.sh"
. "$root/tests/lib/release.sh"
readonly OLD=old@example.net NEW=new@example.net MIRROR=mirror@example.net SOURCES=/etc/apt/sources.list.d/quorate.sources
require "a release builds" release_build

export GNUPGHOME=$dir/gnupg
mkdir -m 700 "$GNUPGHOME" "$dir/www"
trap 'gpgconf --kill gpg-agent; machines_stop; netlab_down; rm -rf --one-file-system "$dir"' EXIT
finish() { gpgconf --kill gpg-agent; machines_stop; e2e_end; }
gnupg() { gpg --quiet --batch --passphrase '' "$@" 2> "$dir/gpg.out"; }
fingerprint() { gnupg --with-colons --list-keys "$1" | awk -F: '$1 == "fpr" { print $10; exit }'; }

resign() { # FROM TO KEY...
    local keys=() key
    for key in "${@:3}"; do keys+=(--key "$key"); done
    "$root/deploy/release" "${keys[@]}" --url http://apt.example.net/quorate --resign "$dir/$1" "$dir/$2" > "$dir/release.out" 2>&1
}
publish() { resign "$@" && ln -sfn "../$2" "$dir/www/quorate" || { cat "$dir/release.out"; return 1; }; }
is_refused() { ! resign "${@:2}" && grep -q "$1" "$dir/release.out"; } # MESSAGE FROM TO KEY...

update() { run "$1" "rm -f /var/lib/apt/lists/apt.example*; faketime '+$2 days' apt-get update --error-on=any"; } # MACHINE DAYS_FROM_NOW
update_fails() { ! update "$@" > /dev/null && grep -q 'is not signed' "$dir/$1.out"; }
has_sources_of() { cmp "$dir/$1$SOURCES" "$dir/$2/quorate.sources"; } # MACHINE RELEASE

# The agent of the release fits only the machine with this machine's Debian. The other one receives the key with the manual.
start() { # MACHINE SUITE
    local libraries=''
    package[$1]=quorate-doc
    [ "$2" != "$(debian_suite)" ] || package[$1]=quorate-gm-agent
    [ "$2" != "$(debian_suite)" ] || libraries=$(dpkg-deb -f "$release"/pool/quorate-gm-agent_*_"$(dpkg --print-architecture)".deb Depends |
        sed -E 's/quorate-archive-keyring[^,]*,//')
    machine_template "$2" && machine_start "$1" &&
        run "$1" "apt-get satisfy --no-install-recommends 'faketime${libraries:+, $libraries}'; rm /etc/apt/sources.list" &&
        cp "$dir/first/quorate.sources" "$dir/$1$SOURCES"
}
declare -A package

gnupg --quick-generate-key $OLD ed25519 sign 10d
gnupg --quick-generate-key $NEW ed25519 sign never
cp -r "$release" "$dir/built"
check "a release that another key has signed is not signed again" is_refused "not signed with any" built none $OLD
gnupg --yes --local-user $OLD --armor --detach-sign "$dir/built/SHA256SUMS"
require "a release is published with a key that expires in 10 days" publish built first $OLD
check "the publisher is warned" grep -q 'expires on' "$dir/release.out"
echo altered >> "$(find "$dir/built/pool" -name 'quorate-doc_*')"
check "an altered package is not signed again" is_refused "does not match" built none $OLD

netlab_up 2 1
require "the repository is served" release_serve
require "a Debian 12 machine boots" start gm1 bookworm
require "a Debian 13 machine boots" start gm2 trixie
for machine in gm1 gm2; do check "$machine: apt accepts the repository" update $machine 0; done

gnupg --quick-set-expire "$(fingerprint $OLD)" 100d
# sqv judges a key at the time of the signature, so only a later release shows the fault on Debian 13.
echo "faked-system-time $(date -d '19 days' +%s)" > "$GNUPGHOME/gpg.conf"
require "the key is extended to 100 days, and a release is signed on day 19" publish first later $OLD
rm "$GNUPGHOME/gpg.conf"
for machine in gm1 gm2; do check "$machine: without the keyring, apt fails on day 20" update_fails $machine 20; done

require "the extended key is published today" publish first extended $OLD
for machine in gm1 gm2; do
    check "$machine: installing ${package[$machine]} brings the keyring" run $machine "apt-get update; apt-get install ${package[$machine]}
        dpkg -s quorate-archive-keyring"
    check "$machine: its source has the extended key" has_sources_of $machine extended
done
ln -sfn ../later "$dir/www/quorate"
for machine in gm1 gm2; do check "$machine: with the keyring, apt works on day 20" update $machine 20; done

require "a release is signed with the old and a new key" publish extended both $OLD $NEW
for machine in gm1 gm2; do
    check "$machine: an upgrade brings the new key" run $machine 'apt-get update --error-on=any; apt-get upgrade'
    check "$machine: apt accepts both signatures after the old key has expired" update $machine 200
done

require "a release is signed with the new key only" publish both replaced $NEW
for machine in gm1 gm2; do
    check "$machine: apt accepts it" update $machine 200
    sed -i '1i # mine' "$dir/$machine$SOURCES"
    check "$machine: an upgrade keeps the administrator's edit" run $machine "apt-get upgrade; grep -x '# mine' $SOURCES; sed -i 1d $SOURCES"
    check "$machine: its source has only the new key" has_sources_of $machine replaced
done
ln -sfn ../extended "$dir/www/quorate"
for machine in gm1 gm2; do check "$machine: the old key is no longer trusted" update_fails $machine 0; done

# The mirror has the publisher's packages, with an index that the site has signed.
make_mirror() {
    cp -r "$dir/replaced" "$dir/mirror" && gnupg --quick-generate-key $MIRROR rsa2048 sign never &&
        gnupg --decrypt "$dir"/replaced/dists/*/InRelease | gnupg --local-user $MIRROR --clearsign > "$(echo "$dir"/mirror/dists/*/InRelease)" &&
        { sed '/^Signed-By:/q' "$dir/replaced/quorate.sources"; gnupg --armor --export $MIRROR | sed 's/^$/./; s/^/ /'; } > "$dir/mirror/quorate.sources"
}
install_keyring() { cp "$dir/$2"/pool/quorate-archive-keyring_* "$dir/$1/root/keyring.deb" && run "$1" 'dpkg -i /root/keyring.deb'; } # MACHINE RELEASE
require "a site signs its own mirror" make_mirror
ln -sfn ../mirror "$dir/www/quorate"
for machine in gm1 gm2; do
    cp "$dir/mirror/quorate.sources" "$dir/$machine$SOURCES"
    check "$machine: without gpg, the keyring reports the mirror's key" run $machine 'command -v gpg && exit 1
        apt-get update --error-on=any; apt-get reinstall quorate-archive-keyring 2>&1 | grep "is unchanged"'
    check "$machine: it leaves that key alone" has_sources_of $machine mirror
    check "$machine: apt still accepts the mirror" update $machine 0

    cp "$dir/first/quorate.sources" "$dir/$machine$SOURCES"
    require "$machine: it returns to the old key" install_keyring $machine extended
    require "$machine: it skips the keyring that has both keys" install_keyring $machine replaced
    check "$machine: the previous keyring identifies the key, which is replaced" has_sources_of $machine replaced
done

ln -sfn ../replaced "$dir/www/quorate"
cat "$dir/first/quorate.sources" "$dir/first/quorate.sources" > "$dir/several"
check "a file with several keys is left alone, with a message" run gm1 "cp $SOURCES /tmp/saved; echo '$(< "$dir/several")' | tee /tmp/several > $SOURCES
    dpkg-reconfigure quorate-archive-keyring 2>&1 | grep 'cannot update'; cmp /tmp/several $SOURCES; cp /tmp/saved $SOURCES"
check "apt works after the packages are purged" run gm1 'apt-get purge quorate-archive-keyring
    rm /var/lib/apt/lists/apt.example*; apt-get update --error-on=any'
check "the keyring's state is removed" test ! -e "$dir/gm1/var/lib/quorate-archive-keyring"
finish
