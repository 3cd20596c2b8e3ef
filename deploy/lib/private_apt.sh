# shellcheck shell=bash
# private_apt.sh - downloads packages of other Debian releases, without root and without changing this machine's apt.
# It uses this machine's mirrors and apt settings, such as a proxy, but none of its sources, preferences, hooks or state.
readonly DEBIAN_KEYRING=/usr/share/keyrings/debian-archive-keyring.gpg

# private_apt_source TYPE SUITE: prints a line for sources.list.
private_apt_source() {
    local label=Debian url default=http://deb.debian.org/debian
    [[ $2 != *-security ]] || label+=-Security default+=-security
    # shellcheck disable=SC2016 # apt expands the field.
    url=$(apt-get indextargets --format '$(REPO_URI)' "Label: $label" | sed -n '/^cdrom:/d; p' | sed -n 1p)
    echo "$1 [signed-by=$DEBIAN_KEYRING] ${url:-$default} $2 main"
}

# private_apt_init DIR ARCH: keeps apt's state in DIR, and reads sources.list from standard input. Packages arrive in DIR/archives.
private_apt_init() {
    mkdir -p "$1"/{lists/partial,archives/partial,empty}
    : > "$1/status"
    cat > "$1/sources.list"
    cat > "$1/apt.conf" <<CONF
Dir::State "$1"; Dir::State::status "$1/status"; Dir::Cache "$1"; Dir::Cache::archives "archives";
Dir::Etc::SourceList "$1/sources.list"; Dir::Etc::SourceParts "$1/empty";
Dir::Etc::Preferences "$1/empty/none"; Dir::Etc::PreferencesParts "$1/empty";
#clear APT::Update;
#clear APT::Architectures;
APT::Architectures { "$2"; }; APT::Default-Release ""; APT::Sandbox::User "root"; Acquire::Languages "none";
CONF
}

private_apt() { apt-get -qq -c "$1/apt.conf" "${@:2}"; } # DIR ARGUMENT...

# private_apt_download DIR PACKAGE...: downloads the packages and their dependencies.
private_apt_download() {
    private_apt "$1" update --error-on=any && private_apt "$1" install --download-only --no-install-recommends "${@:2}"
}

# private_apt_unpack DIR TREE: extracts the downloaded packages, and prints their versions.
private_apt_unpack() {
    local deb
    for deb in "$1"/archives/*.deb; do
        dpkg-deb --extract "$deb" "$2" && dpkg-deb --show "$deb" || return
    done
}
