#!/usr/bin/env bash
# Commands that interrupt traffic ask at a terminal and only warn a script. No remedy recommends clear to a branch without a key server.
# Site 1 answers pings, site 2 declines, and sites 3 to 7 each run a command. Sites 8 and 9 are cut off from the key server.
set -u
E2E=qcf
# shellcheck source=tests/lib/e2e.sh
. "$(dirname "$0")/../../lib/e2e.sh"
dir=$NETLAB_DIR
PATH=$NETLAB_BIN:$PATH
NETLAB_CROWD=10.1.16.0/20
cd "$dir" || exit 1

agent() { netlab_in "gm$1" gm-agent -c "gm$1.conf" "${@:2}"; }
reaches() { netlab_in "h$1" ping -c 1 -W "${2:-2}" 192.168.13.10 > /dev/null; }
all_reach() { for n in {2..7}; do reaches "$n" 0.2 || return 1; done; }
reports() { agent "$1" status | grep -- "$2"; }
agent_keys() { agent "$1" show crypto gdoi --json | json_test -c '[.kek.spi, .teks[].spi, .member.registrations]'; }
site_is_down() { agent "$1" show crypto gdoi --json | json_test '.teks == []' > /dev/null && ! reaches "$1" 0.2; }
server_keys() {
    netlab_ksctl 1 show operations --json | json_test -c '[.operations[].operation]' &&
        netlab_ksctl 1 show crypto gdoi ks policy --json | json_test -c '[.. | .spi? // empty]'
}
group_is_cleared() { netlab_ksctl 1 show operations --json | json_test '.operations[0].what == "clear-now"' > /dev/null; }
block() { ip -n "$(netlab_ns wan)" rule add from "$1" to "$2" blackhole; }

# behaves SITE TERMINALS ANSWER MESSAGE STATUS [OPTION]: runs the current question's command. MESSAGE is question, warning or none.
# With status 1 nothing may change. With status 0 the command must take effect.
behaves() {
    local before status message=none
    before=$($state "$1")
    netlab_in "${namespace/\%/$1}" timeout 30 python3 "$root/tests/lib/terminal.py" "$2" "$3" "${command[@]/\%/$1}" "${@:6}" < /dev/null > out 2> err
    status=$?
    ! grep -q warning: err || message=warning
    ! grep -qF '[y/N]' out err || message=unexplained-question
    ! grep -Eqiz '(traffic|keys).*\[y/N\] ' out || message=question
    [[ $message == "$4" && $status == "$5" ]] || { echo "# message: $message, status $status: $(cat out err)"; return 1; }
    if [ "$5" = 1 ]; then reaches "$1" && same_value "$before" "$($state "$1")"
    else different_value "$before" "$($state "$1")" && $effect "$1"; fi
}
# question NAMESPACE STATE EFFECT COMMAND...: STATE prints what the command changes, and EFFECT succeeds after it has run. Both receive
# the site's number, which also replaces % in NAMESPACE and COMMAND.
question() {
    namespace=$1 state=$2 effect=$3 command=("${@:4}")
    check "${*:4}: n declines" behaves 2 in,out,err n question 1
    check "an empty line declines" behaves 2 in,out,err enter question 1
    check "end of input declines" behaves 2 in,out,err eof question 1
    check "y confirms" behaves 3 in,out,err y question 0
    check "--yes skips the question" behaves 4 in,out,err n none 0 --yes
    check "redirected output causes a warning instead" behaves 5 in n warning 0
    check "so does redirected input" behaves 6 out n warning 0
    check "and a script" behaves 7 none n warning 0
}
# also_asks ANSWER STATE COMMAND...: a shorter form for the key server's conditional questions.
also_asks() {
    namespace=ks1 state=$2 effect=true command=("${@:3}")
    if [ "$1" = n ]; then check "${*:3}: n declines" behaves 2 in,out,err n question 1
    else check "${*:3}: y confirms" behaves 2 in,out,err y question 0; fi
}
# The key server defers a reset that closely follows another, and agents keep replaced keys for a while. Either would change the keys
# during a check that nothing changes.
keys_are_settled() {
    netlab_ksctl 1 show operations --json | json_test 'all(.operations[]; .state == "done")' > /dev/null && all_reach &&
        agent 2 show crypto gdoi --json | json_test '.teks | length == 1' > /dev/null
}
warns_script() { check "a script gets a warning" behaves 2 none n warning 0; }
misses_branch() { netlab_ksctl 1 status --json | grep -E '"(silent|unreachable|missed-reset)"'; }
inventory() { netlab_ksctl 1 branch show 10.1.20.2 --json | json_test -c '[.. | .credential? // empty]'; }
rotation_warns() { netlab_ksctl 1 signing-key rotate 2>&1 | grep warning:; } # The previous rotation may still block it.
signing_key() { netlab_ksctl 1 audit | grep -c signing; }
is_silent() { # SITE TERMINALS
    local namespace=gm% state=agent_keys effect=true command=(gm-agent -c gm%.conf clear crypto gdoi)
    behaves "$1" "$2" n none 0
}
advice() { agent "$1" status; agent "$1" explain; cat "gm$1.log"; }
avoids_clear() { output_lacks '^(?!.*\b(not|never) (run|use)\b).*\bclear crypto' cat "advice$1"; }

netlab_up 9 1
netlab_psk > /dev/null
require "the key server is ready" netlab_cluster 1
for site in {1..9}; do netlab_gm_conf "$site" 10.1.11.2; done
echo 'report_interval_s = 5;' >> gm9.conf
for site in {1..9}; do netlab_start_gm "$site"; done
for site in {2..9}; do require "site $site reaches site 1" netlab_wait 30 reaches "$site" 0.2; done
# Site 8 will receive the deletion of its keys. Site 9 will keep outdated ones.
block 10.1.20.2 10.1.11.2 && block 10.1.21.2 10.1.11.2 && block 10.1.11.2 10.1.21.2

question ks1 server_keys group_is_cleared ksctl clear members G1 now
netlab_start unknown-spi h1 ping -q -i 0.1 192.168.21.10
check "the member that cannot re-register loses its keys and its traffic" netlab_wait 10 site_is_down 8
check "traffic resumes" netlab_wait 30 all_reach
check "with a key server, clear crypto gdoi does not ask" is_silent 3 in,out
check "or warn" is_silent 4 none
check "and traffic resumes" netlab_wait 30 all_reach

check "the key server misses a branch" netlab_wait 30 misses_branch
netlab_ksctl 1 branch add 10.1.20.2 --credential psk > /dev/null 2>&1
require "no key change is pending" netlab_wait 60 keys_are_settled
for answer in n y; do
    also_asks $answer server_keys ksctl rekey
    [ $answer = n ] || warns_script
    also_asks $answer server_keys ksctl rekey replace-now
    also_asks $answer signing_key ksctl signing-key rotate
    [ $answer = n ] || check "a script gets a warning" rotation_warns
    also_asks $answer inventory ksctl branch add 10.1.20.2 --credential certificate --replace
    also_asks $answer server_keys ksctl clear members
    [ $answer = n ] || warns_script
done
require "the key changes complete, and traffic continues" netlab_wait 60 keys_are_settled
netlab_ksctl 1 branch add 10.1.14.2 --credential psk > /dev/null 2>&1
echo 'a key that site 2 does not have yet' > new.psk
check "a branch is given a new key" netlab_ksctl 1 branch add 10.1.14.2 --credential psk --secret-file new.psk --replace
namespace=gm% state=agent_keys command=(gm-agent -c gm%.conf clear crypto gdoi)
check "clear crypto gdoi asks there, although the key server responds" behaves 2 in,out,err n question 1

netlab_stop ksd1
check "the agent has not noticed yet that the key server stopped" output_lacks no-contact agent 3 status
question gm% agent_keys site_is_down gm-agent -c gm%.conf clear crypto gdoi

check "a branch with outdated keys reports no contact" netlab_wait 60 reports 9 no-contact
readers=()
for site in 7 8 9; do advice "$site" > "advice$site" & readers+=($!); done
wait "${readers[@]}"
for site in 7 8 9; do check "no remedy recommends clear to site $site" avoids_clear "$site"; done
check "the question is also asked without contact" behaves 9 in,out,err y question 0
e2e_end
