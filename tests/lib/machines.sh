# shellcheck shell=bash disable=SC2154,SC2034
# Fresh Debian machines under systemd, each in the lab namespace of its name. Source it after e2e.sh.
. "$root/tests/lib/debian_base.sh"
. "$root/tests/lib/debian_boot.sh"
dir=$NETLAB_DIR
declare -A machine_pid machine_cgroup
declare -A machine_shell # The command that runs a script on a machine that has moved elsewhere; see vm_router.sh.

# The minimal system with what any installed Debian has: systemd, iproute2 and package lists.
machine_template() { # [SUITE], default Debian 13: later machines are copies of it
    make_template "${1:-trixie}" > "$dir/template.out" 2>&1 || { tail -n 20 "$dir/template.out"; return 1; }
}
make_template() { # SUITE
    local tree=$dir/template
    rm -rf --one-file-system "$tree"
    debian_tar "$1" "$roots/$1.tar" && mkdir "$tree" && tar -C "$tree" -xf "$roots/$1.tar" || return
    cp /etc/resolv.conf /etc/hosts "$tree/etc/"
    DEBIAN_FRONTEND=noninteractive chroot "$tree" sh -c \
        'apt-get update && apt-get install -y --no-install-recommends systemd iproute2 && apt-get clean' || return
    printf '%s\n' '127.0.0.1 localhost' '10.1.11.2 apt.example.net' > "$tree/etc/hosts"
    : > "$tree/etc/resolv.conf"
    # The lab has no route out, so Debian's mirror is reached through a proxy.
    printf '%s\n' 'Acquire::http::Proxy "http://127.0.0.1:3128";' 'Acquire::http::Proxy::apt.example.net "DIRECT";' \
        'APT::Get::Assume-Yes "true";' > "$tree/etc/apt/apt.conf.d/lab"
}

machine_proxy() { # NAME
    if [ ! -e "$dir/proxy.pid" ]; then
        rm -f "$dir/proxy.sock"
        python3 "$root/tests/lib/apt_proxy.py" serve "$dir/proxy.sock" > /dev/null 2>&1 &
        echo $! > "$dir/proxy.pid"
    fi
    [ -e "$dir/port-$1.pid" ] || netlab_start "port-$1" "$1" python3 "$root/tests/lib/apt_proxy.py" port "$dir/proxy.sock"
}

machine_start() { # NAME: replaces an earlier machine of that name
    machine_stop "$1"
    cp -a "$dir/template" "$dir/$1" || return
    machine_proxy "$1"
    machine_boot "$1"
}

machine_boot() { # NAME
    local status=0 boot_pid='' boot_cgroup=''
    # Debian boots without forwarding. Only a change of this setting resets every interface.
    netlab_in "$1" sysctl -qw net.ipv4.ip_forward=1 net.ipv4.ip_forward=0
    debian_boot "$dir/$1" "$dir/boot-$1.out" "$(netlab_ns "$1")" || status=1
    machine_pid[$1]=$boot_pid machine_cgroup[$1]=$boot_cgroup
    return $status
}

machine_halt() { # NAME
    local boot_pid=${machine_pid[$1]:-} boot_cgroup=${machine_cgroup[$1]:-}
    [ -z "$boot_pid${machine_shell[$1]:-}" ] || on "$1" "journalctl --no-hostname -u ksd -u gm-agent" >> "$dir/$1.log"
    debian_halt
    unset "machine_pid[$1]" "machine_cgroup[$1]" "machine_shell[$1]"
}

machine_stop() { machine_halt "$1"; rm -rf --one-file-system "${dir:?}/$1"; }
machines_stop() {
    local name
    for name in "${!machine_pid[@]}" "${!machine_shell[@]}"; do machine_stop "$name"; done
}

on() { # NAME SCRIPT
    [ -z "${machine_shell[$1]:-}" ] || { ${machine_shell[$1]} "$2"; return; }
    local boot_pid=${machine_pid[$1]}
    booted env HOME=/root PATH=/usr/local/bin:/usr/sbin:/usr/bin bash -e -o pipefail -c "$2" < /dev/null
}

# run NAME SCRIPT: writes the output to NAME.out, and shows its end if the script fails.
run() { on "$@" > "$dir/$1.out" 2>&1 || { tail -n 40 "$dir/$1.out" | sed 's/^/# /'; return 1; }; }

trap 'machines_stop; netlab_down; rm -rf --one-file-system "$dir"' EXIT
trap 'exit 1' INT TERM
finish() { machines_stop; e2e_end; }
