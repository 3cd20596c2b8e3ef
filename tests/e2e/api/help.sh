#!/usr/bin/env bash
# Help and bash completion of ksctl and gm-agent, checked for every row of their command tables;
# help of the other tools, and the pattern warning of quorate-hooks.
set -u
E2E=qhp
# shellcheck source=tests/lib/e2e.sh
. "$(dirname "$0")/../../lib/e2e.sh"
dir=$NETLAB_DIR
PATH=$NETLAB_BIN:$PATH
cd "$dir" || exit 1
echo 'groups = ();' > groups.conf
cp "$root/tests/unit/ios/samples/plain.cfg" ks1.cfg

# Prints the leading keywords of each command. Arguments and summaries begin with a capital letter, and options with - or [.
commands() { "$1" help all | sed -nE 's/^  //; T; s/ +[-[A-Z.].*//; p' | grep -vx help | sort -u; }
for_each_command() { # PROGRAM FUNCTION
    local words count=0
    while read -ra words; do
        "$2" "$1" "${words[@]}" || { echo "# $1 ${words[*]}"; return 1; }
        count=$((count + 1))
    done < <(commands "$1")
    [ "$count" -ge 30 ]
}
fits_one_screen() { "$1" --help | awk 'length > 80 { wide = 1 } END { exit wide || NR > 24 || NR == 0 }'; }
is_in_overview() { grep -qE -- " $2(,|  |$)" "$1.overview"; }
# A private network namespace protects the host in case "gm-agent close --help" ever runs the command.
has_example() {
    local text
    text=$(unshare -n "$1" -s "$dir/none.sock" "${@:2}" --help) || return 1
    echo "$text" >> "$1.help"
    [[ $text == "usage: $*"*"Example: $*"* ]]
}
# Without a server, a valid ksctl command exits with status 3 and an invalid one with status 2.
examples_are_valid() {
    local words
    ! grep -E 'Example: .* [A-Z.]+( |$)' ksctl.help gm-agent.help || return 1
    while read -ra words; do
        ksctl -s "$dir/none.sock" "${words[@]}" <<< token > ksctl.log 2>&1
        [[ $? == [03] ]] || { echo "# ${words[*]}: $(cat ksctl.log)"; return 1; }
    done < <(sed -n 's/^  Example: ksctl //p' ksctl.help | sort -u)
}
completions() {
    local COMPREPLY
    COMP_LINE=$1 COMP_POINT=${#1} _quorate_complete
    echo "${COMPREPLY[*]}"
}
offers() { [ "$(completions "$1")" = "$2" ] || { echo "# offered: $(completions "$1")"; return 1; }; }
is_completed() { [[ " $(completions "$1 -s $dir/none.sock ${*:2:$#-2} ") " == *" ${!#} "* ]]; }

for program in ksctl gm-agent; do
    # shellcheck disable=SC1090
    . "$root/deploy/completion/$program"
    "$program" --help > "$program.overview"
    check "$program --help fits on one screen" fits_one_screen "$program"
    check "$program --help covers every command" for_each_command "$program" is_in_overview
    check "every $program command has help with an example" for_each_command "$program" has_example
    check "every $program command is completed" for_each_command "$program" is_completed
    check "$program accepts enroll" diff <("$program" enroll --help 2>&1) <("$program" help enrol)
done
check "the examples are valid commands" examples_are_valid
check "help needs no valid profile" grep -q Example <(ksctl -p missing rekey G1 -h)
check "help for an unknown command suggests one" grep -q 'did you mean "rekey"' <(ksctl rkeey --help 2>&1)
check "completion skips options" offers "ksctl -s http://[::1]:9 --ca=x -g show json show crypto isakmp " sa
check "completion accepts abbreviations" offers "ksctl sh cry gd ks me" members
check "p still means policy" offers "ksctl p sho" show
check "completion continues after an argument" offers "ksctl token create noc " "--expires --role"
check "completion continues after an option" offers "ksctl token --role viewer cr" create
check "completion continues after repeat" offers "gm-agent repeat 3 every 1 show lo" logging
check "completion knows the arguments of debug" offers "gm-agent debug crypto gdoi gm re" "registration rekey replay"
check "an invalid command has no completions" offers "ksctl show frob " ""
check "an option's value is not a command" offers "gm-agent -c " ""

for program in quorate-hooks coop-learn; do
    check "$program --help fits on one screen" fits_one_screen "$program"
    check "$program --help has an example" grep -q "^Example: $program " <("$program" --help)
done
hook_warnings() { quorate-hooks -t -c hooks.conf 2> hooks.log && [ "$(grep -c 'warning: hook' hooks.log)" = "$1" ]; }
install -m 600 "$root/deploy/config/hooks.conf" hooks.conf
check "the example hook causes no warning" hook_warnings 0
sed -i 's/HEALTH_CLEARED/is put out/' hooks.conf
check "a pattern that depends on wording is accepted with a warning" hook_warnings 1
e2e_end
