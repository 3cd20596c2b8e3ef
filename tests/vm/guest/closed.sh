# shellcheck shell=bash
# closed.sh - a branch with the kernel's IPsec that has no keys, or should have none, talks to nobody in clear: before its agent runs, when an
# operator has put it out, and without its agent then. The others lose no packet by it. Nor does it talk in ESP when the keys of a killed agent have ended.
# A removed branch can enrol again through its running agent.
. /suite/sites.sh

netlab_up 3 1
netlab_psk > /dev/null
ksd_conf aes256-sha256 600
for i in 1 2 3; do netlab_gm_conf $i 10.1.11.2; done
use_backend user 3
close_branch() { netlab_in gm1 gm-agent -c "$NETLAB_DIR/gm1.conf" close; }
leaked() { seen wan gm1 'src net 192.168.13.0/24 and not ip proto 50' "$@"; }

check "a router without an agent forwards in clear" [ "$(leaked try_ping)" -gt 0 ]
check "gm-agent close" close_branch
netlab_capture wire wan gm1
check "from then on its hosts reach nobody" not try_ping
start_all 1 2 3
check "ping 1 to 2" netlab_wait 10 pings 1 2
check "ping 2 to 3" netlab_wait 10 pings 2 3

# An emulated machine skips the time in which nothing is done, and a look costs it more than that: one every 3 s,
# or as $pause says.
long_wait() { # SECONDS COMMAND...
    local end=$(($(uptime_s) + $1))
    shift
    until "$@" > /dev/null 2>&1; do
        [ "$(uptime_s)" -lt "$end" ] || return 1
        sleep "${pause:-3}"
    done
}
spi_of() { netlab_in "gm$1" ip xfrm policy list dir out | grep -o 'spi 0x[0-9a-f]*' | head -n 1 | cut -d' ' -f2; }
knows() { netlab_in gm1 ip xfrm state | grep -q "$(spi_of 2)"; }
check "site 1 has the key that site 2 sends on" knows
ping_start others 2 3 150 0.2
check "site 1 is put out" netlab_in ks1 ksctl members remove G1 10.1.13.2
check "within seconds it has not" long_wait 30 not knows
check "its hosts reach nobody" not try_ping
check "the others lost no packet" bash -c ". /suite/sites.sh; netlab_wait 90 ping_ended others; ping_lost_none others"
netlab_in h2 ping -q -c 3 -i 0.2 -W 1 "$(host 1)" > /dev/null # under a key that it has not: it asks for that
check "its agent is refused" netlab_wait 60 log_at_least ksd1 'KS_GM_BARRED: GM 10.1.13.2' 1

netlab_stop gm1 KILL
check "without its agent they reach nobody, either" not try_ping

# Site 2 is a member, and its agent is killed for good. The kernel counts the life of an SA by the wall clock.
sas() { netlab_in gm2 ip xfrm state | grep -c '^src'; }
no_sas() { [ "$(sas)" = 0 ]; }
lives() { netlab_in gm2 ip -s xfrm state | grep -o 'expire add: .*'; } # of each SA, from its making on
others_than() { [ "$(lives | grep -cvxF "$1")" = "$(sas)" ]; }
to_3() { netlab_in h2 ping -q -c 3 -i 0.2 -W 1 "$(host 3)"; }
check "each SA of site 2 ends by itself" others_than 'expire add: soft 0(sec), hard 0(sec)'
before=$(lives)
date -s "@$(($(date +%s) - 7200))" > /dev/null
check "the clock is set back, and its agent sets their ends right" netlab_wait 5 others_than "$before"
netlab_stop gm2 KILL
check "without its agent it sends on the key that it has" to_3
check "gm-agent close succeeds during a restart" netlab_in gm2 gm-agent -c "$NETLAB_DIR/gm2.conf" close
check "and leaves the WAN open while there are keys" reach h2 10.1.14.1
pause=20
check "a minute behind the key's end the kernel has none" long_wait 680 no_sas
check "from then on its hosts reach nobody" not to_3
check "and nothing of theirs leaves, be it in clear or in ESP" [ "$(seen wan gm2 'src net 192.168.14.0/24' to_3)" = 0 ]
start_gm 2
check "an agent that comes back opens the branch" netlab_wait 40 pings 2 3

netlab_stop wire
check "since it was closed site 1 has sent nothing in clear" [ "$(netlab_count "$NETLAB_DIR/wire.pcap" 'src net 192.168.13.0/24 and not ip proto 50')" = 0 ]
check "but ESP" [ "$(netlab_count "$NETLAB_DIR/wire.pcap" 'src net 192.168.13.0/24 and ip proto 50')" -gt 0 ]

# A new cluster advertises a loopback address, as on one host, and its ACL covers the key server.
netlab_stop ksd1
rm -rf "$NETLAB_DIR/ks1.data"
ksd_conf aes256-sha256 600
acl '{ src = "10.0.0.0/8"; dst = "10.0.0.0/8"; }'
sed -i 's/^ *listen = "10.1.11.2";/listen = "0.0.0.0"; advertise = "10.1.11.2";/' "$NETLAB_DIR/ksd1.conf"
echo 'cluster = { listen = "0.0.0.0"; advertise = "127.0.0.1"; };' >> "$NETLAB_DIR/ksd1.conf"
netlab_start ksd1 ks1 ksd -c "$NETLAB_DIR/ksd1.conf"
enrols() { # FILE SERVER
    local token
    token=$(netlab_in ks1 ksctl enrol token G1 10.1.14.2) &&
        netlab_in gm2 timeout 8 gm-agent -c "$NETLAB_DIR/$1" enrol --server "$2" --token "$token" --lan lan0 --force
}
check "the cluster is bootstrapped" netlab_wait 30 netlab_in ks1 ksctl cluster init
check "site 2 enrols" netlab_wait 30 enrols gm2.conf 10.1.11.2
netlab_stop gm2
start_gm 2
knows_server() { netlab_in gm2 gm-agent -c "$NETLAB_DIR/gm2.conf" show crypto gdoi gm acl exempt | grep '10.1.11.2.*8482'; }
check "its agent exempts enrolment at the host's address" netlab_wait 60 knows_server
at ks1 'addr add 10.1.11.3/24 dev wan0'
check "site 2 is removed" netlab_in ks1 ksctl branch remove 10.1.14.2
check "its agent protects other traffic to the key server" not reach gm2 10.1.11.3
check "enrolment passes the agent" enrols other.conf 10.1.11.2
check "also towards a server that the agent does not know" enrols gm2.conf 10.1.11.3
suite_end
