# shellcheck shell=bash
# debian_service.sh - ksd as its package has systemd run it: what an operator does with systemctl, and what he sees. Sourced by
# tests/e2e/packaging/package.sh behind the installation, whose helpers it uses; leaves no state behind.

service_conf() { # what it has configured, root's and readable for the service
    cat > "$tree/etc/quorate/ksd.conf" <<'CONF'
node = { listen = "10.1.11.2"; };
psk = ( { peer = "10.1.0.0/16"; secret_file = "/etc/quorate/psk"; } );
groups = ( { name = "G1"; identity = 3333; server_address = "10.1.11.2"; members = [ "10.1.13.0/24" ];
             policy = ( { src = "192.168.0.0/16"; dst = "192.168.0.0/16"; } ); } );
CONF
    echo 'one long random secret' > "$tree/etc/quorate/psk"
    chmod 0640 "$tree"/etc/quorate/{ksd.conf,psk}
    inside sh -c 'chgrp quorate /etc/quorate/ksd.conf /etc/quorate/psk'
}
service_until() { # SECONDS COMMAND...: polls, there; a busy machine may take four times as long
    local end=$((SECONDS + 4 * $1))
    shift
    until booted "$@" > /dev/null 2>&1; do [ $SECONDS -lt $end ] || return 1; sleep 0.2; done
}
is_ready() { service_until 20 sh -c 'ksctl show readyz | grep -q "^Ready  *: yes"'; }
state_is() { [ "$(booted systemctl show -P "$1" ksd)" = "$2" ] || { booted systemctl status ksd; return 1; }; }
service() { # VERB: systemctl does it; else what its journal says
    booted systemctl "$1" ksd > /dev/null 2>&1 || { booted journalctl -q -u ksd -n 12; return 1; }
}
errors_are() { # COUNT: lines of the journal's priority error or worse that ksd wrote
    local said
    said=$(booted journalctl -q -o cat -p err _SYSTEMD_UNIT=ksd.service)
    [ "$(grep -c . <<< "$said")" = "$1" ] || { echo "$said"; return 1; }
}

# The hardened units must allow both jobs. The download is the web UI's page, which is not a CRL.
timer_checks() {
    cp "$tree/etc/default/quorate-timer" "$dir/timer.default"
    echo 'CRL_URLS=http://127.0.0.1:8480/' >> "$tree/etc/default/quorate-timer"
    check "a backup is taken without any command" service_until 20 sh -c 'ls /var/lib/quorate-timers/backup/*.backup'
    check "the CRL timer is enabled" quiet booted systemctl enable --now quorate-crl.timer
    check "the backup service runs" booted sh -c 'systemctl start quorate-backup || ! journalctl -q -u quorate-backup'
    check "ksd sees the backup" service_until 10 sh -c 'curl -s http://127.0.0.1:8480/metrics | grep "^quorate_backup_last.* [1-9]"'
    check "the CRL timer runs, and status has its result" service_until 10 sh -c 'ksctl status | grep "not a CRL"'
    quiet booted systemctl disable --now quorate-crl.timer quorate-backup.timer
    cp "$dir/timer.default" "$tree/etc/default/quorate-timer"
    rm -r "$tree/var/lib/quorate-timers"/{crl,backup/*}
    check "disabling the backup timer also stops the refreshes" booted sh -c '! systemctl -q is-active quorate-backup-refresh'
}

timer_after_upgrade() { # STATE: as "systemctl is-enabled" and "is-active" print it
    quiet booted dpkg -i /next/quorate-server-next.deb &&
        same_value "$(booted systemctl is-enabled quorate-backup.timer) $(booted systemctl is-active quorate-backup-refresh)" "$1"
}

# Releases up to 0.6.0 leave the timer disabled, and have no backup directory unless it has run.
timer_upgrade_checks() {
    local action
    check "a backup timer that was disabled after use stays disabled" timer_after_upgrade "disabled inactive"
    rm -r "$tree/var/lib/quorate-timers"
    quiet booted systemctl mask quorate-backup.timer
    check "a masked one stays masked" timer_after_upgrade "masked inactive"
    rm -r "$tree/var/lib/quorate-timers" "$tree/etc/quorate/backup.key"
    quiet booted systemctl unmask quorate-backup.timer
    for action in purge update-state; do booted env DPKG_MAINTSCRIPT_PACKAGE=quorate-server deb-systemd-helper $action quorate-backup.timer; done
    check "one that was never used is started" timer_after_upgrade "enabled active"
    check "and takes a backup with a new key" service_until 20 sh -c 'ls /var/lib/quorate-timers/backup/*.backup'
}

service_checks() {
    require "systemd in it" quiet inside apt-get install -y --no-install-recommends systemd iproute2 curl openssl
    service_conf
    if ! debian_boot "$tree" "$dir/boot.log"; then
        echo "SKIPPED: ksd under systemd, which cannot run here"
        debian_halt
        return
    fi
    check "the backup service does not fail without a key server" booted systemctl start quorate-backup
    check "and records no failure" absent /var/lib/quorate-timers/backup/status
    check "systemctl start ksd, before the network is there" service start
    check "it is taken for started" state_is ActiveState active
    check "and says that it waits for its address" service_until 5 sh -c 'systemctl status ksd | grep "Status:.*10.1.11.2"'
    quiet booted ip address add 10.1.11.2/32 dev lo
    check "the address comes: it serves" is_ready
    check "the node key is root's alone" [ "$(stat -c '%u %a' "$tree/etc/quorate/node.key")" = "0 600" ]
    check "systemctl restart" service restart
    check "it serves again" is_ready
    check "journalctl -p err shows nothing" errors_are 0
    check "and journalctl -p notice what is normal" booted sh -c 'journalctl -q -o cat -p notice _SYSTEMD_UNIT=ksd.service | grep -q "^[A-Z][a-z][a-z] .*%QUORATE-5-STARTED"'

    check "systemctl reload takes the configuration" service reload
    echo 'nonsense' >> "$tree/etc/quorate/ksd.conf"
    check "systemctl reload fails on a syntax error" bash -c "! (. $root/tests/lib/debian_boot.sh; boot_pid=$boot_pid; booted systemctl reload ksd) > /dev/null 2>&1"
    check "while the service goes on" is_ready
    quiet booted systemctl restart ksd
    check "a start with it fails once, and is not tried again" state_is NRestarts 0
    check "journalctl -p err shows the line" booted sh -c 'journalctl -q -o cat -p err _SYSTEMD_UNIT=ksd.service | grep -q "ksd.conf:[0-9]*: syntax error"'
    service_conf
    check "the file is right again: it serves" service start
    require "again" is_ready

    timer_checks
    check "a backup" quiet booted ksctl cluster backup /root/the.backup
    quiet booted systemctl stop ksd
    rm -rf "$tree"/var/lib/quorate/* "$tree/etc/quorate/node.key"
    check "root restores it, as the manual says" quiet booted ksd --restore /root/the.backup
    check "the service starts on it" service start
    check "and serves" is_ready

    mkdir -p "$tree/next" && repack "$tree/next"
    check "apt installs a package that was built again" quiet booted sh -c 'apt-get install -y /next/quorate-server-next.deb'
    check "and the service runs on" is_ready
    pose_as quorate-server 0.6.0+debian12
    check "a running server of 0.6.0 is not upgraded" eval '! quiet booted dpkg -i /next/quorate-server-next.deb'
    check "and the package gives the procedure" grep -q "no rolling upgrade from 0.6.0.*systemctl stop ksd" "$dir/steps.log"
    check "that server is stopped" service stop
    check "and then upgraded" quiet booted dpkg -i /next/quorate-server-next.deb
    check "it starts" service start
    check "and serves" is_ready
    timer_upgrade_checks
    rm -r "$tree/next"
    quiet booted systemctl disable --now ksd
    quiet booted systemctl stop quorate-backup.timer quorate-backup-refresh
    check "systemd deletes their temporary directories" service_until 10 sh -c '! ls -d /var/tmp/*quorate*'
    debian_halt
    rm -rf "$tree"/var/lib/quorate{,-timers/backup/*} "$tree"/etc/quorate/{ksd.conf,node.key,psk}
}
