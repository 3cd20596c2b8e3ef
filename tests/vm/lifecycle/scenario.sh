# shellcheck shell=bash
# The scenario of tests/e2e/packaging/lifecycle.sh. Three key servers and three routers each have their own systemd and file system.
# /ca has the certificates and CRLs, and $safe is the operator's storage outside the cluster.
root=/suite CHECK_LOG_BYTES=3000
. /suite/lib.sh # Each router runs the real enrolment below.
. /suite/debian_boot.sh
. /suite/manual.sh
dir=$NETLAB_DIR safe=$NETLAB_DIR/safe
declare -A pids init_pids cgroups

# ---- Machines ----

boot() { # NAME: an empty machine with the product installed
    local disk
    disk=$(mktemp -d) && mkdir -p "$disk"/{upper,work} "$dir/$1" &&
        mount -t overlay overlay -o "lowerdir=/,upperdir=$disk/upper,workdir=$disk/work" "$dir/$1" &&
        debian_boot "$dir/$1" "$dir/boot-$1.log" "q-$1" || return
    pids[$1]=$boot_pid init_pids[$1]=$(pgrep -P "$boot_pid") cgroups[$1]=$boot_cgroup
}
destroy() { boot_pid=${pids[$1]} boot_cgroup=${cgroups[$1]} debian_halt && umount -l "$dir/$1"; }
on() { nsenter -t "${init_pids[$1]}" -m -p -C -u -i -n -r -w sh -ec "$2" < /dev/null; } # NAME SCRIPT
follow() { on "$1" "$(console_commands "$2" "$3" | sed "${4:-}")"; }                    # NAME PAGE HEADING [SED_SCRIPT]
prints() { on "$1" "$2" 2>&1 | tee /tmp/output; grep -qE -- "$3" /tmp/output; }          # NAME SCRIPT REGEX
fails_with() { prints "$1" "output=\$($2 2>&1) || echo \"\$output\"" "$3"; }
reload_fails_with() { # REGEX
    on ks1 'rm -f /run/cursor; journalctl --sync; journalctl -qn 1 --cursor-file /run/cursor' && not on ks1 'systemctl reload ksd' &&
        prints ks1 'journalctl --sync; journalctl --cursor-file /run/cursor' "$1"
}

# eventually SECONDS COMMAND...: polls are expensive under emulation, so the interval grows.
eventually() {
    local end=$((SECONDS + $1)) pause=0
    until "${@:2}" > /tmp/attempt 2>&1; do
        [ $SECONDS -lt $end ] || { cat /tmp/attempt; return 1; }
        sleep $((pause += pause < 5))
    done
}
finish() {
    local name
    [ "$failed" = 0 ] || for name in "${!pids[@]}"; do on "$name" 'journalctl -o cat -n 25' > "$dir/$name.log"; done
    suite_end
    exit
}
require() {
    local before=$failed
    check "$@"
    [ "$failed" = "$before" ] || finish
}

# ---- Observations ----

reaches() { netlab_in "h$1" ping -q -c 1 -W 1 "192.168.$((12 + $2)).10"; } # SITE SITE
all_connected() { reaches 1 2 && reaches 1 3 && reaches 2 3; }
site_3_is_out() { reaches 1 2 && not reaches 3 1 && not reaches 3 2; }
is_healthy() { on ks1 'ksctl status'; }
gm3_is_only_noted() {
    prints ks1 'ksctl status' '^Branches: 2 in total, 2 healthy' && grep '^note .*10.1.15.2' /tmp/output && is_healthy &&
        prints ks1 'ksctl explain gm 10.1.15.2' 'has been revoked'
}
reports() { eventually 30 fails_with ks1 'ksctl json status' "$1"; }
check_locked_memory() { # NAME UNIT
    if [ "$QUORATE_LONG" = 1 ] || (ulimit -l unlimited) 2> /dev/null; then
        check "$2 has locked its memory" on "$1" "grep '^VmLck:.*[1-9]' /proc/\$(systemctl show -P MainPID $2)/status"
    else
        check "$2 warns that this host does not let it lock its memory" has_logged "$1" MEMORY_NOT_LOCKED
    fi
}
is_registered() { prints "$1" 'gm-agent explain' '^Registered +ok'; }
has_logged() { on "$1" "journalctl -o cat -g '$2' | grep %"; } # NAME REGEX
counted() { netlab_in wan nft list counter ip watch "$1" | grep "packets $2"; }

# ---- The operator's steps ----

configure_server() { # N
    local edit
    edit="s/10.1.11.2/$(netlab_ks_net "$1").2/; /^groups/,\$d"
    [ "$1" != 1 ] || edit=''
    blocks conf install/packages 'Configure the servers' | sed "$edit" > "$dir/ks$1/etc/quorate/ksd.conf"
    echo 'signing = { algorithm = "ecdsa256"; };' >> "$dir/ks$1/etc/quorate/ksd.conf" # Generating an RSA key is slow under emulation.
    follow "ks$1" install/packages 'Configure the servers'
}
join() { # N
    on "ks$1" "ksctl cluster join 10.1.11.2 $(on ks1 'ksctl cluster token')" && eventually 60 prints ks1 'ksctl cluster status' "^Voters +: $1"
}
enrol() { local line && line=$(on ks1 "ksctl enrol command G1 10.1.$((12 + $1)).2") && on "gm$1" "$line"; }
install_certificate() { # CERTIFICATE: on the machine that its name begins with
    local name=${1%-*} access='-o quorate -m 0600'
    [[ $name = ks? ]] || access='-g quorate-gm -m 0640'
    on "$name" "cd /etc/quorate; install -m 0644 /ca/$1.crt $name.pem; install $access /ca/$1.key $name.key; install -m 0644 /ca/ca.crt company-ca.pem"
}
example() { sed -nE "s/^ +(($1) = .*)/\1/p" /suite/docs/policy/certificates.md; } # SETTINGS
use_certificate() { # NAME
    if [[ $1 = ks? ]]; then
        example ike | sed "s/ks1/$1/g" >> "$dir/$1/etc/quorate/ksd.conf"
    else
        sed -i /^psk_file/d "$dir/$1/etc/quorate/gm-agent.conf"
        example 'certificate|private_key|trust_anchors' | sed "/(/d; s/gm1/$1/" >> "$dir/$1/etc/quorate/gm-agent.conf"
    fi
}
restart_agent() { on "$1" 'systemctl restart gm-agent' && eventually 60 is_registered "$1"; }
publish() { install -Dm 0644 "/ca/$1.crl" "$dir/www/ca.crl"; }
load_crl() { # NAME REVOKED_COUNT
    publish "$1" && on ks2 'systemctl start quorate-crl' && eventually 30 prints ks1 'ksctl show crypto pki trustpoints' "CRL: $2 revoked"
}
schedule_backups() { on "$1" 'systemctl enable --now quorate-backup.timer; systemctl start quorate-backup'; }
# The copies lose their owner and mode, as they do in most transfers.
copy_back() { (umask 077 && cp -r "$safe/$1/etc" "$dir/$1/"); }
restore_steps() { follow "$1" maintain/backup-restore Restore "$2"; } # NAME SED_SCRIPT

# ---- Install and enrol ----

netlab_up 3 3
netlab_in wan nft 'table ip watch { counter cleartext { }; counter encrypted { }; chain in { type filter hook prerouting priority 0
    ip saddr 192.168.0.0/16 ip protocol icmp counter name cleartext; ip protocol esp counter name encrypted; }; }'
publish empty
netlab_start www wan busybox httpd -f -h "$dir/www"
for name in ks{1,2,3} gm{1,2,3}; do require "$name boots" boot "$name"; done
for n in 1 2 3; do require "ks$n is configured and starts" configure_server $n; done
require "the cluster is initialized" on ks1 'ksctl cluster init'
require "and becomes ready" eventually 30 on ks1 'ksctl show readyz'
for n in 2 3; do require "ks$n joins" join $n; done
for n in 1 2 3; do require "gm$n enrols" enrol $n; done
cp -p "$dir/gm3/etc/quorate/gm-agent.conf" "$dir/enrolled.conf"
check_locked_memory ks1 ksd
check_locked_memory gm1 gm-agent
require "the enrolled sites reach each other" eventually 30 all_connected
check "status is healthy after enrolment" eventually 60 is_healthy

# ---- Move to certificates, trying the default profiles first ----

for n in 1 2 3; do use_certificate ks$n; done
install_certificate ks1-default
check "ksd -t names the usage that the default server profile lacks" prints ks1 'ksd -t' ipsecIKE
install_certificate ks1-unaddressed
check "and then the missing address" prints ks1 'ksd -t' 'subjectAltName lacks 10.1.11.2'
require "a backup key is created" follow ks1 maintain/backup-restore 'Create a backup key'
for n in 1 2 3; do
    install_certificate ks$n
    [ $n = 1 ] || cp -p "$dir"/{ks1,ks$n}/etc/quorate/backup.key
    sed -i "s#^node = {#& $(blocks conf maintain/backup-restore 'Create a backup key')#" "$dir/ks$n/etc/quorate/ksd.conf"
    require "ks$n reloads with the manual's profile" on ks$n 'systemctl reload ksd'
done
example trust_anchors | grep -m 1 'crl_file.*;$' > "$dir/ks1/root/anchors.conf"
require "the trust anchor is applied" on ks1 'cp /ca/empty.crl /etc/quorate/company-ca.crl; ksctl policy apply /root/anchors.conf'
echo 'CRL_URLS=http://10.1.11.1/ca.crl' >> "$dir/ks1/etc/default/quorate-timer"
echo 'CRL_URLS="http://10.1.11.1/ca.crl" # our CA' >> "$dir/ks2/etc/default/quorate-timer"
printf 'export CRL_URLS="http://10.1.11.1/ca.crl"\r\n' >> "$dir/ks3/etc/default/quorate-timer"
for n in 1 2 3; do check "ks$n downloads the CRL" on ks$n 'systemctl enable --now quorate-crl.timer; systemctl start quorate-crl'; done

for n in 1 2 3; do use_certificate gm$n; done
install_certificate gm1-default
check "gm-agent -t names the usage that the default client profile lacks" prints gm1 'gm-agent -t' ipsecIKE
for n in 1 2 3; do
    install_certificate gm$n
    require "gm$n registers with its certificate" restart_agent gm$n
done
check "status names the enrolled keys" reports second-credential
for n in 1 2 3; do check "the key of gm$n is retired" on ks1 "ksctl enrol revoke 10.1.$((12 + n)).2"; done
check "status is healthy after the move" eventually 180 is_healthy
check "the sites reach each other with certificates" all_connected

# ---- A file that is valid but outdated ----

cp "$dir/ks1/etc/quorate/ksd.conf" "$dir/seed.conf"
require "the group is edited through the API" on ks1 'ksctl policy export | sed "s/reserve_s = 43200/reserve_s = 42000/" > /root/policy.conf
    ksctl policy apply /root/policy.conf'
sed -i 's/reserve_s = 43200/reserve_s = 40000/' "$dir/ks1/etc/quorate/ksd.conf"
check "an edit of the seed file passes ksd -t" on ks1 'ksd -t'
check "but its reload fails with the reason" reload_fails_with 'ksctl.*revision'
check "and status reports it" reports config-rejected
cp "$dir/seed.conf" "$dir/ks1/etc/quorate/ksd.conf"
check "the original file reloads" on ks1 'systemctl reload ksd'

# ---- Renew ----

install_certificate ks1-default
check "a renewal with the default profile fails the reload" reload_fails_with ipsecIKE
install_certificate ks1-renewed
check "a renewal with the manual's profile succeeds" on ks1 'systemctl reload ksd'
serial=$(openssl x509 -in /ca/ks1-renewed.crt -noout -serial)
check "ks1 presents the new certificate" on ks1 "ksctl show crypto pki certificates | grep -i ${serial: -24}"
install_certificate gm1-renewed
check "gm1 registers with its new certificate" restart_agent gm1
check "the old certificates are revoked" load_crl renewed 2
check "status is healthy after the renewals" eventually 180 is_healthy
check "the sites reach each other after the renewals" all_connected

# ---- Back up, and then revoke ----

require "the timer takes a backup" schedule_backups ks1
for n in 1 2 3; do
    mkdir -p "$safe/ks$n"
    (cd "$dir/ks$n" && cp -r --parents etc/quorate etc/default/quorate-timer "$safe/ks$n" && rm "$safe/ks$n/etc/quorate/node.key")
done
backups=("$dir"/ks1/var/lib/quorate-timers/backup/*.backup)
cp "${backups[-1]}" "$safe/quorate.backup"
check "the certificate of gm3 is revoked" load_crl revoked 3
check "site 3 loses access" eventually 300 site_3_is_out
cp -p "$dir/gm3/etc/quorate/gm-agent.conf" "$dir/certificate.conf"
cp "$dir/enrolled.conf" "$dir/gm3/etc/quorate/gm-agent.conf"
check "gm3 tries its enrolled key" on gm3 'systemctl restart gm-agent'
check "which fails" eventually 90 prints gm3 'gm-agent explain' '^Phase 1 +FAILS'
check "site 3 stays out" site_3_is_out
cp "$dir/certificate.conf" "$dir/gm3/etc/quorate/gm-agent.conf"

# ---- Lose all servers, and restore on empty machines ----

for n in 1 2 3; do require "ks$n is lost" destroy ks$n; done
check "traffic continues without key servers" reaches 1 2
for n in 1 2 3; do require "an empty ks$n boots" boot ks$n; done
for n in 1 2 3; do copy_back ks$n; done
cp "$safe/quorate.backup" "$dir/ks1/var/backups/"
mkdir "$dir/ks1/var/lib/quorate"
install_certificate ks1-unaddressed
restore_steps ks1 '/quorate-crl/d; /--restore/q' > "$dir/restore.log" 2>&1
check "a restore that skips the CRL step says so" grep 'missing  *CRL download' "$dir/restore.log"
check "it also lists a certificate for another address" grep 'missing .*lacks 10.1.11.2' "$dir/restore.log"
copy_back ks1
rm -r "$dir/ks1/var/lib/quorate" && mkdir "$dir/ks1/var/lib/quorate"
restore_steps ks1 '/--restore/q' > "$dir/restore.log" 2>&1
require "the manual's restore succeeds" [ $? = 0 ]
check "only the backup timer is missing" [ "$(sed -n 's/^ *missing *\([^:]*\).*/\1/p' "$dir/restore.log")" = 'scheduled backups' ]
check "gm3 tries its revoked certificate" on gm3 'systemctl restart gm-agent'
require "the restored server starts" restore_steps ks1 '1,/--restore/d'
require "and becomes ready" eventually 30 on ks1 'ksctl show readyz'
check_locked_memory ks1 ksd
check "the seed file has not undone the API edit" prints ks1 'ksctl policy export' 'reserve_s = 42000'
# The revocation replaced the backup's KEK, so the members miss the reset.
for n in 1 2 3; do check "gm$n is told to register" on gm$n 'gm-agent clear crypto gdoi'; done
for n in 1 2; do check "gm$n registers with the restored cluster" eventually 120 has_logged ks1 "KS_GM_REGISTERED.*10.1.$((12 + n)).2"; done
check "gm3 is rejected as revoked" eventually 120 has_logged ks1 'INVAL_CERT.*10.1.15.2.*revoked'
check "site 3 has no access after the restore" eventually 30 site_3_is_out
for n in 2 3; do
    require "ks$n is prepared and starts" restore_steps ks$n '/--restore/d; /^ksctl/d'
    require "ks$n joins the restored cluster" join $n
done
for n in 1 2 3; do check "ks$n takes scheduled backups" schedule_backups ks$n; done
check "the attempts of gm3 are only a note after the restore" eventually 120 gm3_is_only_noted
for n in 1 2 3; do check "gm3 never registered with the new ks$n" not has_logged ks$n 'KS_GM_REGISTERED.*10.1.15.2'; done
check "sites 1 and 2 still communicate without site 3" site_3_is_out
check "the WAN carried ESP" counted encrypted '[1-9]'
check "and no cleartext" counted cleartext '0 '
finish
