#!/usr/bin/env bash
# deploy/install-deps announces its changes, removes no package, and neither starts nor enables a service.
# It runs with the real apt and dpkg in a disposable Debian root, against a local repository of generated packages.
set -u
root=$(readlink -f "$(dirname "$(readlink -f "$0")")/../../..")
. "$root/tests/lib/check.sh"
. "$root/tests/lib/debian_base.sh"
unshare --mount --net true 2> /dev/null || skip "requires root with namespaces"
if [ $$ != 1 ]; then
    debian_base /dev/stdout | tail -n 5
    exec unshare --mount --net --pid --fork --kill-child --mount-proc bash "$0"
fi
trap 'exit 1' INT TERM
finish() { check_end; }
umask 022
mount -t tmpfs tmpfs /run && cd /run || exit
tree=/run/tree user=0
out=$tree/tmp/output policy=$tree/usr/sbin/policy-rc.d

inside() { timeout 300 chroot --userspec="$user:$user" "$tree" env -i PATH=/usr/sbin:/usr/bin "$@" < /dev/null; }
show() { tail -n 15 "$out" | sed 's/^/# /'; return 1; }
succeeds() { inside /deploy/install-deps "$@" > "$out" 2>&1 || show; }
fails() { ! inside /deploy/install-deps "$@" > "$out" 2>&1 || show; }
list() { inside /deploy/install-deps --list "$@"; }
packages() { inside dpkg-query -W -f '${db:Status-Status} ${Package}\n' | sed -n 's/^installed //p'; }
has() { ! printf '%s\n' "$@" | grep -vxFf <(packages); }
installs() { succeeds "$@" && has "$(list "$@")"; }
user_installs() { inside apt-get install -y "$@" > "$out" 2>&1 || show; rm -f "$tree"/tmp/{started,plan}; }
services() { find "$tree"/etc/systemd "$tree"/etc/rc?.d -type l ! -name 'K*' -printf '%p %l\n' | sort; }
policy_state() { find "$tree/usr/sbin" -name 'policy-rc.d*' -printf '%p %y %m %l\n' -type f -exec cksum {} \; && inside dpkg-divert --list | sort; }
files() { find "$tree"/{etc,usr,var} -printf '%p %s %T@\n' | sort | cksum; }
remember() { services > services.before; policy_state > policy.before; packages > packages.before; }
check_harmless() {
    check "$1: no package is removed" has "$(cat packages.before)"
    check "$1: no service is started" test ! -e "$tree/tmp/started"
    check "$1: the same services are enabled" diff services.before <(services)
    check "$1: policy-rc.d is as before" diff policy.before <(policy_state)
}

package() { # NAME [CONTROL_FIELD...]
    local version=9:999 # Newer than any version that the base system conflicts with.
    [ "$1" != libraft-dev ] || version=0.22.1-1
    mkdir -p "source/$1/DEBIAN"
    printf '%s\n' "Package: $1" "Version: $version" 'Architecture: all' 'Maintainer: Test <test@example.net>' "${@:2}" \
        'Description: test package' > "source/$1/DEBIAN/control"
}
add_service() { # PACKAGE SERVICE: a unit and an init script, enabled and started with the tools that debhelper uses.
    install -Dm 644 /dev/stdin "source/$1/lib/systemd/system/$2.service" <<< \
        $'[Service]\nExecStart=/bin/true\n[Install]\nWantedBy=multi-user.target\n'"Alias=$2-alias.service"
    install -D /dev/stdin "source/$1/etc/init.d/$2" << SCRIPT
#!/bin/sh
### BEGIN INIT INFO
# Provides: $2
# Default-Start: 2 3 4 5
# Default-Stop: 0 1 6
### END INIT INFO
case \$1 in *start) echo $2 >> /tmp/started ;; esac
SCRIPT
    install /dev/stdin "source/$1/DEBIAN/postinst" << SCRIPT
#!/bin/sh -e
if deb-systemd-helper --quiet was-enabled $2.service; then action=enable; else action=update-state; fi
deb-systemd-helper \$action $2.service
update-rc.d $2 defaults
invoke-rc.d $2 start
[ ! -e /tmp/fail-$2 ]
SCRIPT
}
create_root() {
    local name
    mkdir -p "$tree/repo" && tar -C "$tree" -xf "$root/build/test-base.tar" && mount -t proc proc "$tree/proc" || return
    cp -r "$root/deploy" "$tree" && chmod -R a+rX "$tree/deploy" || return
    for name in $({ list; list --compile; list --lab; list --build; } | sort -u | grep -vxFf <(packages)); do package "$name"; done
    package nginx-light 'Depends: nginx-common' && package nginx-common && add_service nginx-common nginx
    package docker.io 'Conflicts: docker-ce' && add_service docker.io docker
    package docker-cli 'Conflicts: docker-ce-cli'
    package docker-ce 'Depends: docker-ce-cli' && add_service docker-ce docker
    package docker-ce-cli && install -D /bin/true source/docker-ce-cli/usr/bin/docker && install -D /bin/true source/docker-ce/usr/bin/dockerd
    package user-tool 'Conflicts: ninja-build'
    for name in bird2 keepalived user-daemon; do package $name && add_service $name $name; done
    for name in source/*; do dpkg-deb -Znone -b "$name" "$tree/repo" > /dev/null || return; done
    (cd "$tree/repo" && dpkg-scanpackages . > Packages 2> /dev/null) || return
    echo 'deb [trusted=yes] file:/repo ./' > "$tree/etc/apt/sources.list"
    # Record what the user has seen when dpkg first runs. apt's own package list does not count as a plan.
    echo 'DPkg::Pre-Invoke { "[ -e /tmp/plan ] || sed /^Reading.package/Q /tmp/output > /tmp/plan"; };' > "$tree/etc/apt/apt.conf.d/plan"
    for name in node npm; do install /dev/stdin "$tree/usr/bin/$name" <<< $'#!/bin/sh\necho v26.0.0'; done
    # invoke-rc.d starts services only if there is an init system with a runlevel.
    for name in init runlevel; do install /dev/stdin "$tree/usr/sbin/$name" <<< $'#!/bin/sh\necho N 2'; done
    inside sh -c 'apt-get update && apt-get install -y user-daemon' > "$out" 2>&1 || show || return
    services | grep -c user-daemon > /dev/null && rm "$tree"/tmp/{started,plan} && mkdir clean && cp -a "$tree"/{etc,var} clean
}
fresh() {
    rm -rf "${tree:?}"/{etc,var,tmp/*,usr/bin/docker*,lib/systemd/system/{nginx,docker,bird2,keepalived}.service} "$policy"*
    cp -a clean/* "$tree"
}
announced() { local name; for name in $(list | grep -vxFf packages.before); do grep -qwF -- "$name" "$tree/tmp/plan" || return; done; }

require "control: plain apt enables and starts a service in the disposable root" create_root
before=$(files)
user=65534 check "without root, missing packages are an error" fails --lab
check "without root, one command is printed" test "$(grep -cE 'sudo .*(install-deps --lab|apt(-get)? install)' "$out")" = 1
check "without root, nothing changes" same_value "$before" "$(files)"
for set in --compile --lab --build; do check "$set installs its packages" installs $set; done
user=65534 check "without root, it succeeds if nothing is missing" succeeds --build

fresh && remember
check "everything is installed" installs
check "the plan is printed before dpkg runs" announced
check_harmless "full installation"

fresh && user_installs docker-ce bird2
install -m 750 /dev/stdin "$policy" <<< $'#!/bin/sh\nexit 0' && remember
check "an existing Docker CE is accepted" succeeds
check "the other packages are installed alongside it" has "$(list | grep -v '^docker')"
check_harmless "Docker CE and a permissive policy-rc.d"

fresh && touch "$tree/tmp/fail-keepalived" && remember
check "a failing maintainer script is an error" fails
check "control: another service was installed in that run" has bird2
check_harmless "failed installation"
rm "$tree/tmp/fail-keepalived"
check "a second run completes the installation" installs
check_harmless "second run"

fresh && user_installs user-tool && remember
check "a conflict with the user's package is refused" fails --compile
check "the conflicting package is named" grep -q user-tool "$out"
check "the refusal changes no package" diff packages.before <(packages)

fresh && rm "$tree/etc/os-release"
printf '%s\n' ID=example 'ID_LIKE="ubuntu debian"' VERSION_CODENAME=example > "$tree/etc/os-release"
check "a Debian derivative is supported" installs --build

check "Debian's compiler, CMake and Node.js are not installed as substitutes" output_lacks '^(gcc|cmake|nodejs|npm)$' list

too_old() { fails "${@:2}" && grep -q "$1" "$out" && diff packages.before <(packages); } # MESSAGE [SET]
old_openssl() { too_old 'OpenSSL 3.0 .* 1.1.1' "$1" && grep -q Docker "$out"; } # SET
fresh && remember && sed -i s/v26/v25/ "$tree/usr/bin/node"
check "with too old a Node.js, nothing is installed" too_old 'Node.js 26'
sed -i 's/^Version:.*/Version: 1.1.1-1/' source/libssl-dev/DEBIAN/control
(cd "$tree/repo" && rm libssl-dev_* && dpkg-deb -Znone -b /run/source/libssl-dev . > /dev/null && dpkg-scanpackages . > Packages 2> /dev/null)
check "if apt offers too old an OpenSSL, nothing is installed" old_openssl --lab
user=65534 check "a user without root is not told to install it" old_openssl --build
install /dev/stdin "$tree/usr/sbin/pkg-config" <<< $'#!/bin/sh\necho 8.0.0'
check "a newer OpenSSL from another source is accepted" installs --lab
finish
