#!/usr/bin/env bash
# Follows docs/install/ansible.md with Debian's ansible-core: the playbook installs and enrols two branches over SSH.
# shellcheck disable=SC2016,SC2317 # Scripts are expanded on the machines, and functions are called through "check".
set -u
E2E=qans
. "$(dirname "$0")/../lib/e2e.sh"
[ "$(id -u)" = 0 ] || skip "needs root"
for tool in debootstrap gpg; do command -v $tool > /dev/null || skip "$tool is not installed"; done
. "$root/tests/lib/machines.sh"
. "$root/tests/lib/release.sh"
readonly PAGE=docs/install/ansible.md TOKEN='qe1\.[0-9a-f]{16,}'

# Every machine gets Python, sudo and SSH, and accepts one key. Commands that the playbook runs first record all process arguments.
prepare_template() {
    machine_template "$(debian_suite)" && machine_start ks2 && run ks2 'apt-get install --no-install-recommends python3 sudo openssh-server
        ssh-keygen -q -t ed25519 -N "" -f /root/.ssh/id_ed25519; cp /root/.ssh/{id_ed25519.pub,authorized_keys}
        echo "* $(cat /etc/ssh/ssh_host_ed25519_key.pub)" > /root/.ssh/known_hosts' || return
    machine_halt ks2
    rm -rf --one-file-system "$dir/template" && mv "$dir/ks2" "$dir/template"
    printf '%s\n' '#!/bin/sh' 'cat /proc/[0-9]*/cmdline 2> /dev/null | tr "\0" " " >> /var/log/arguments' 'exec /usr/sbin/gm-agent "$@"' |
        install /dev/stdin "$dir/template/usr/local/sbin/gm-agent"
}

start_key_server() {
    machine_start ks1 && cp "$release/quorate.sources" "$dir/ks1/etc/apt/sources.list.d/" &&
        run ks1 'apt-get update; apt-get install --no-install-recommends quorate-server quorate-cli ansible-core' || return
    echo 'node = { listen = "10.1.11.2"; }; cluster = { listen = "10.1.11.2"; }; groups = ( { name = "G1"; identity = 3333;
        server_address = "10.1.11.2"; policy = ( { src = "192.168.0.0/16"; dst = "192.168.0.0/16"; } ); } );' > "$dir/ks1/etc/quorate/ksd.conf"
    run ks1 'chgrp quorate /etc/quorate/ksd.conf; chmod 0640 /etc/quorate/ksd.conf; systemctl start ksd; ksctl cluster init' &&
        netlab_wait 30 on ks1 'ksctl show readyz'
}

# The key server is also the control node.
prepare_control_node() {
    mkdir -p "$dir/ks1/srv/www/quorate" "$dir/ks1/root/deploy" && cp "$release/quorate.sources" "$dir/ks1/srv/www/quorate/" &&
        cp -r "$root/deploy/ansible" "$dir/ks1/root/deploy/" &&
        awk '/^ *```/ { inside = $1 == "```yaml"; next } inside' "$root/$PAGE" > "$dir/ks1/root/inventory.yml"
}

play() { # OPTION...
    local status=0
    on ks1 "cd; export LC_ALL=C.UTF-8; $(code_block $PAGE "Run the playbook") $*" > "$dir/play.out" 2>&1 || status=1
    cat "$dir/play.out" >> "$dir/plays"
    return $status
}
passes() { play "$@" || { tail -n 30 "$dir/play.out" | cut -c 1-600; return 1; }; }
fails_with() { ! play "${@:2}" && grep -q -- "$1" "$dir/play.out" || { tail -n 20 "$dir/play.out" | cut -c 1-600; return 1; }; } # MESSAGE OPTION...
changes_nothing() { passes "$@" && [ "$(grep -cE 'changed=0 +unreachable=0 +failed=0' "$dir/play.out")" = 2 ]; }
lacks_replies() { on gm1 'gm-agent status || test $? = 3' | grep -q '(no-replies)'; }
agents() { for n in 1 2; do on gm$n 'systemctl show -P MainPID gm-agent; sha256sum /etc/quorate/*'; done; }

# Signs the release with one key as $dir/first, and with that and a new key as $dir/both.
sign_releases() {
    local -x GNUPGHOME=$dir/gnupg
    local gpg=(gpg --quiet --batch --yes --passphrase '') status=0
    local resign=("$root/deploy/release" --url http://apt.example.net/quorate --key old@example.net)
    mkdir -m 700 "$GNUPGHOME" && cp -r "$release" "$dir/built" &&
        "${gpg[@]}" --quick-generate-key old@example.net ed25519 sign never && "${gpg[@]}" --armor --detach-sign "$dir/built/SHA256SUMS" &&
        "${gpg[@]}" --quick-generate-key new@example.net ed25519 sign never &&
        SOURCE_DATE_EPOCH=$(($(date +%s) - 1)) "${resign[@]}" --resign "$dir/built" "$dir/first" &&
        "${resign[@]}" --key new@example.net --resign "$dir/first" "$dir/both" || status=1
    gpgconf --kill gpg-agent
    return $status
}

require "a release builds" release_build
netlab_up 2 2
require "it is signed before and during a key replacement" sign_releases
release=$dir/first
mkdir "$dir/www" && cp -r "$release" "$dir/www/quorate"
require "the repository is served" release_serve
require "a Debian with Python and SSH" prepare_template
require "a key server runs" start_key_server
require "it has the playbook and the page's inventory" prepare_control_node
for n in 1 2; do require "branch $n boots" machine_start gm$n; done
echo "# $(on ks1 'LC_ALL=C.UTF-8 ansible --version 2>&1 | sed -n 1p')"

check "the key server's error is reported" fails_with 'ksctl: Group not found' -l gm1 -e quorate_group=nosuchgroup
check "the agent's error is reported" fails_with 'gm-agent: .*nosuchbackend\|gm-agent: .*--backend' -l gm1 -vvvv \
    -e "'{quorate_enrol_options: [--backend, nosuchbackend]}'"
require "the playbook installs and enrols both branches" passes -vvvv
check "the sites reach each other" netlab_wait 30 pings
before=$(agents)
cp -r "$dir/both/." "$dir/www/quorate/"
check "the playbook runs after the publisher has added a key" passes
for n in 1 2; do check "branch $n has the new key" cmp "$dir/both/quorate.sources" "$dir/gm$n/etc/apt/sources.list.d/quorate.sources"; done
check "another run changes nothing" changes_nothing
check "check mode predicts no change" changes_nothing --check
check "the agents and their keys are the same" same_value "$(agents)" "$before"

on gm1 'sed -i "s/^datapath = {/& path_probes = \"off\";/" /etc/quorate/gm-agent.conf && systemctl restart gm-agent'
on gm2 'systemctl disable --now gm-agent 2> /dev/null'
netlab_start stream h1 ping -n -q -i 0.2 -c 3000 192.168.14.10
check "branch 1 reports that the stopped site does not reply" netlab_wait 120 lacks_replies
check "the playbook accepts that state" passes -l gm1
netlab_stop stream
check "a stopped agent is started again" passes -l gm2
check "the sites reach each other again" netlab_wait 30 pings

netlab_in gm2 nft 'table inet cut { chain out { type filter hook output priority 0; udp dport 848 drop; }; }'
on gm2 'gm-agent clear crypto gdoi' > /dev/null
check "the playbook fails on a branch that cannot register" fails_with '^gm2 .*failed=1' -l gm2

check "the pattern matches a real token" grep -qE "^$TOKEN" <(on ks1 'ksctl enrol token G1 10.1.15.2 2> /dev/null')
check "Ansible's most verbose output has no token" output_lacks "$TOKEN" cat "$dir/plays"
for machine in ks1 gm1 gm2; do check "the journal of $machine has no token" output_lacks "$TOKEN" on $machine 'journalctl -o export | tr -d "\0"'; done
for n in 1 2; do
    check "the arguments on branch $n were recorded during the enrolment" grep -q -- '--token - ' "$dir/gm$n/var/log/arguments"
    check "they have no token" output_lacks "$TOKEN" cat "$dir/gm$n/var/log/arguments"
done
finish
