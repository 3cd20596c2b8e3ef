# shellcheck shell=bash
# suite.sh - for tests/e2e/packaging/services.sh: the router of site 1 is served by gm-agent.service, in a network namespace of the laboratory.
. /suite/sites.sh
NETLAB_BIN=/usr/sbin # as the packages have it
mkdir -p /run/netns
modprobe tun && chmod 666 /dev/net/tun # the image has no udev
netlab_up 4 1
netlab_psk > /dev/null
ksd_conf aes256-sha256
group=$(sed -n '/^    {/,/^    }/p' "$NETLAB_DIR/ksd1.conf")
sed -i '$d' "$NETLAB_DIR/ksd1.conf"
for i in 3 4; do sed "s/G1/G$i/; s/3333/$i/; s#members = .*#members = [ \"10.0.0.0/8\" ];#" <<< ", $group"; done >> "$NETLAB_DIR/ksd1.conf"
echo '); cluster = { listen = "10.1.11.2"; };' >> "$NETLAB_DIR/ksd1.conf"
for i in 1 2; do netlab_gm_conf $i 10.1.11.2; done
unit=gm-agent.service
for name in gm-agent{,-closed}{,@}; do
    mkdir -p "/run/systemd/system/$name.service.d"
    printf '[Service]\nNetworkNamespacePath=/run/netns/q-gm1\n' > "/run/systemd/system/$name.service.d/lab.conf"
done
install -m 0640 -g quorate-gm "$NETLAB_DIR/psk" /etc/quorate/psk
sed -e 's|psk_file = .*|psk_file = "/etc/quorate/psk";|; s|status_socket = .*|status_socket = "/run/quorate/gm-G1.sock";|' \
    "$NETLAB_DIR/gm1.conf" > /etc/quorate/gm-agent.conf
chgrp quorate-gm /etc/quorate/gm-agent.conf && chmod 0640 /etc/quorate/gm-agent.conf
systemctl daemon-reload
gm1() { netlab_in gm1 "$@"; }
is_active() { [ "$(systemctl is-active $unit)" = active ]; }
registered() { gm-agent show crypto gdoi | grep -q 'Registration status *: Registered$'; }
waits() { gm-agent show crypto gdoi | grep 'Waiting for'; }
main_pid() { systemctl show -p MainPID --value $unit; }
in_clear() { netlab_count "$NETLAB_DIR/wire.pcap" 'src net 192.168.13.0/24 and not ip proto 50'; }

netlab_start ksd1 ks1 ksd -c "$NETLAB_DIR/ksd1.conf"
check "the cluster is formed" netlab_wait 30 netlab_founds 1
start_gm 2
check "site 2 is registered" netlab_wait 60 netlab_registered 2
ip -n q-gm1 addr del 10.1.13.2/24 dev wan0
netlab_capture wire wan gm1
check "systemctl start, without an address" systemctl start $unit
check "the unit is active" is_active
check "and waits" netlab_wait 10 waits
check "the branch is closed" not pings 1 2 1
ip -n q-gm1 addr add 10.1.13.2/24 dev wan0
ip -n q-gm1 route replace default via 10.1.13.1
check "with one it registers" netlab_wait 60 registered
check "ping 1 to 2" netlab_wait 10 pings 1 2

dies() { # N: so often, one start after another
    local i before
    for ((i = 0; i < $1; i++)); do
        before=$(main_pid)
        kill -KILL "$before"
        netlab_wait 10 another_than "$before" || return 1
    done
}
another_than() { # PID: the unit is active with another main process.
    local state
    state=$(systemctl show -p MainPID,ActiveState $unit)
    [[ $state == *ActiveState=active* && $state =~ MainPID=([1-9][0-9]*) ]] && [ "${BASH_REMATCH[1]}" != "$1" ]
}
check "killed eight times it is started eight times" dies 8
check "and registers" netlab_wait 60 registered

ping_start over12 1 2 300 0.05
before=$(main_pid)
check "systemctl restart" systemctl restart $unit
check "is a new process" another_than "$before"
check "which registers" netlab_wait 60 registered
netlab_wait 40 ping_ended over12
check "no packet was lost" ping_lost_none over12

resumed() { gm-agent status | grep '(resumed)'; }
at wan 'route add blackhole 10.1.11.2'
check "systemctl restart, without a key server" systemctl restart $unit
check "the agent uses its predecessor's keys" netlab_wait 20 resumed
check "hosts answer each other" netlab_wait 10 pings 1 2
check "only its account can read the keys" [ "$(stat -c %U:%a /run/quorate/gm-G1.sock.keys)" = quorate-gm:600 ]
at wan 'route del blackhole 10.1.11.2'

echo 'nonsense;' >> /etc/quorate/gm-agent.conf
before=$(main_pid)
check "systemctl reload fails on a configuration with a mistake" not systemctl reload $unit
check "and the member goes on" [ "$(main_pid)" = "$before" ]
sed -i '$d' /etc/quorate/gm-agent.conf
check "mended, systemctl reload takes it" systemctl reload $unit
check "by a new process" netlab_wait 10 another_than "$before"
check "which registers, too" netlab_wait 60 registered

check "systemctl stop" systemctl stop $unit
check "the unit has not failed" [ "$(systemctl is-active $unit)" = inactive ]
check "after half a minute the branch is closed" netlab_wait 50 not pings 1 2 1
check "the unit stays stopped" [ "$(main_pid)" = 0 ]
check "systemctl start opens it" systemctl start $unit
check "hosts answer each other" netlab_wait 60 pings 1 2

echo 'nonsense;' >> /etc/quorate/gm-agent.conf
check "a configuration with a mistake" not systemctl restart $unit
check "is not tried again and again" netlab_wait 10 bash -c "[ \$(systemctl is-active $unit) = failed ]"
sed -i '$d' /etc/quorate/gm-agent.conf
check "mended, it starts" systemctl start $unit
check "hosts answer each other" netlab_wait 60 pings 1 2
netlab_stop wire INT
check "nothing left in clear" [ "$(in_clear)" = 0 ]

. /suite/instances.sh

# The package's own script, in the network of the router.
check "the package is removed" gm1 sh /prerm remove
check "no member runs" not pgrep -u quorate-gm
left() { gm1 ip xfrm state; gm1 ip xfrm policy; gm1 nft list ruleset; }
check "nothing of it is left" [ -z "$(left)" ]
check "nor are keys for a restart" not compgen -G '/run/quorate/*.keys'
check "the branch talks in clear" [ "$(seen wan gm1 'src net 192.168.13.0/24 and not ip proto 50' try_ping)" -gt 0 ]
[ ! -e /suite/previous.deb ] || . /suite/upgrade.sh
[ "$failed" = 0 ] || journalctl -u 'gm-agent*' -n 60 --no-pager
suite_end
