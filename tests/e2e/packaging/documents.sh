#!/usr/bin/env bash
# Checks that the commands, log mnemonics and metrics in the manual exist, and that the man pages are valid and complete.
# guides.sh runs the procedures against a live cluster; tests/tidy/links.sh checks the links.
set -u
E2E=qdc
. "$(dirname "$0")/../../lib/e2e.sh"
dir=$NETLAB_DIR
cd "$root" || exit 1
mapfile -t pages < <(grep -L "^<!-- " README.md CONTRIBUTING.md docs/[!d]*/*.md docs/design/data-path.md)

# Code of a page: what stands in backticks, and the lines of fenced blocks without their comments.
code_of() {
    awk '/^ *```/ { fence = !fence; kind = $1; next }
         fence && (kind == "```text" || kind == "```console" && !sub(/^ *[a-z0-9]*[#$] /, "")) { next }
         fence { sub(/[ \t]+#.*/, ""); print; next }
         { line = $0; while (match(line, /`[^`]+`/)) { print substr(line, RSTART + 1, RLENGTH - 2); line = substr(line, RSTART + RLENGTH) } }' "$1"
}
# The IOS reference lists a command's optional suffixes in its comment.
ios_variants() {
    awk -F ' +# |, ' '/^(ksctl|gm-agent) / { gsub(/[][]/, ""); for (i = 2; i <= NF; i++) print $1, $i }' docs/cisco/ios-commands.md
}
# commands PROGRAM: its uses in all pages, one a line, from the program's name on; what comes before it (docker, ip netns) is cut.
commands() {
    local page
    { ios_variants; for page in "${pages[@]}"; do code_of "$page"; done; } | grep -E "(^|/| )$1 " | grep -vE '^ *(journalctl|rc-service|rc-update) ' | sed -E "s#.*(^|/| )$1 #$1 #; s#[;|)>].*##" |
        grep -vE "^$1 (and|of|with|on|runs|is|has)\b" | sort -u
}
# A command that exists fails for want of a server (3), one that does not is a usage error (2); one may be named without its arguments.
mkdir -p "$dir/files/imported"
printf 'identity,groups\n10.1.13.2,G1\n' > "$dir/files/branches.csv"
for name in ks1 ks2; do cp tests/unit/ios/samples/plain.cfg "$dir/files/$name.cfg"; done
(umask 077; openssl rand -hex 24 > "$dir/files/router.psk")
for name in FILE groups.conf routers.conf imported/policy.conf; do echo 'groups = ();' > "$dir/files/$name"; done
ksctl_understands() {
    local words code
    read -ra words < <(sed -E 's/ (-s|--ca|--token-file|--cert|--key) [^ ]+//g; s/--out imported/--out new/; s/^ksctl //' <<< "$1") # never contact an example server
    [ "${words[-1]}" != ... ] || return 0 # "ksctl json ...": any command
    (cd "$dir/files" && "$NETLAB_BIN/ksctl" -s http://127.0.0.1:9 "${words[@]}") <<< token > "$dir/out" 2>&1
    code=$?
    cat "$dir/out" >> "$dir/ksctl.log"
    [ $code = 3 ] || [ $code = 0 ] || grep -q -e '^ksctl: incomplete command: expected' -e "^usage: $1 [A-Z]" "$dir/out" || { echo "# exit $code"; cat "$dir/out"; return 1; }
}
gm_agent_understands() {
    local line=${1#gm-agent }
    line=${line#-c .lab/gm1.conf }
    line=${line#-i red }
    case $line in ...* | 'show ...') return 0 ;;
    enrol*) "$NETLAB_BIN/gm-agent" $line 2>&1 | grep -qE "invalid token|no such interface|incomplete command: expected --"; return ;;
    capture\ * | interface\ *) xargs "$NETLAB_BIN/gm-agent" -c "$dir/missing.conf" <<< "$line" 2>&1 | grep -qE 'missing.conf: cannot (be opened|open the file)'; return ;; # the arguments are parsed first
    close) "$NETLAB_BIN/gm-agent" -h | grep -q ' close, '; return ;; # run here it would stop this machine's forwarding
    'close --restore') "$NETLAB_BIN/gm-agent" help close | grep -q -- --restore; return ;;
    open*) "$NETLAB_BIN/gm-agent" -h | grep -q ' open '; return ;;
    -t* | -c*) "$NETLAB_BIN/gm-agent" -h | grep -q -- "${line%% *}"; return ;; esac
    # shellcheck disable=SC2086
    "$NETLAB_BIN/gm-agent" -s "$dir/nobody.sock" $line 2>&1 | grep -qE 'no agent (is running|answers)'
}
ksd_understands() {
    local word
    for word in ${1#ksd }; do
        case $word in --*) "$NETLAB_BIN/ksd" --help | grep -q -- "$word" || return 1 ;;
        -*) "$NETLAB_BIN/ksd" --help | grep -qE -- " $word[,] " || return 1 ;; esac
    done
}
count=0
for program in ksctl gm-agent ksd; do
    while read -r line; do
        count=$((count + 1))
        check "$line" "${program//-/_}_understands" "$line"
    done < <(commands $program)
done
check "there were commands to check" [ "$count" -ge 25 ]
check "one that does not exist would be noticed" bash -c "! $NETLAB_BIN/ksctl -s http://127.0.0.1:9 show crypto gdoi ks nonsense 2> /dev/null; [ \$? = 0 ]"

events() { # upper-case names in backticks, except capabilities and environment variables
    local name bad=0
    while read -r name; do
        grep -qE "\b$name\b" base/event.def server/core/metrics.def deploy/debian/default/quorate-timer || { echo "# $1: $name"; bad=1; }
    done < <(grep -oE '`[A-Z]+_[A-Z_]+`' "$1" | tr -d '`' | grep -vE '^(ANSIBLE|CAP|CMAKE|KSCTL|KSD|QUORATE)_|_DIRECTORY$' | sort -u)
    [ $bad = 0 ]
}
metrics() {
    local name bad=0
    while read -r name; do
        [[ $1 != */ansible.md ]] || ! grep -qw "$name" deploy/ansible/branches.yml || continue # a variable of the playbook
        name=${name#quorate_}
        grep -qE "\"${name}\"|TYPE quorate_$name " server/core/metrics.c || grep -q "\"quorate_$name\"" api/health/render.c || grep -q "METRIC($(echo "${name%_total}" | tr a-z A-Z)," server/core/metrics.def || { echo "# $1: $name"; bad=1; }
    done < <(grep -oE 'quorate_[a-z0-9_]+' "$1" | grep -v '^quorate_gdoi0' | sort -u) # except nftables tables
    [ $bad = 0 ]
}
for page in "${pages[@]}"; do
    check "$page: events exist" events "$page"
    check "$page: metrics exist" metrics "$page"
done

if command -v mandoc > /dev/null; then
    for page in docs/man/*; do check "$page is well formed" mandoc -T lint -W warning "$page"; done
else
    echo "SKIPPED: manual pages, mandoc is not installed"
fi
shows_help() { # PAGE PROGRAM HELP: each long option, and each letter of ksctl and gm-agent, is in the page
    local option bad=0
    while read -r option; do
        grep -qE -- "Fl ([a-z] , )?-?${option#-}( |$)|Fl ${option#-}( |$)" "docs/man/$1" || { echo "# $1: $option"; bad=1; }
    done < <("$NETLAB_BIN/$2" "$3" 2>&1 | grep -oE -- '(^|[ [])--?[a-zA-Z][a-z-]*' | tr -d ' [' | grep -vE -- '^-(h|-help|V|version|-version)$' | sort -u)
    [ $bad = 0 ]
}
answers() { # PROGRAM: what everybody tries first
    "$NETLAB_BIN/$1" --help 2>> "$dir/errors" | grep -q "^usage: $1 " && "$NETLAB_BIN/$1" --version 2>> "$dir/errors" | grep -qE "^$1 [0-9.]+ \(commit [^ ]+\)$"
}
for program in ksd gm-agent ksctl coop-learn quorate-hooks; do check "$program has --help and --version" answers $program; done
check "ksd(8) has every option" shows_help ksd.8 ksd --help
check "gm-agent(8) has every option" shows_help gm-agent.8 gm-agent -h
check "ksctl(1) has every option" shows_help ksctl.1 ksctl -h
keys_told() { # PAGE SOURCE...: every key of the configuration stands in the page
    local key bad=0 page=docs/man/$1
    shift
    while read -r key; do
        grep -qw -- "$key" "$page" || { echo "# $page: $key"; bad=1; }
    done < <(grep -hE 'static const char \*const ([a-z]+_names|keys|root_keys)\[\]' -A 22 "$@" | awk '/\[\] =/ { on = 1 } on { print } /};/ { on = 0 }' | grep -oE '"[a-z_0-9]+"' | tr -d '"' | grep -vE '^(any|icmp|tcp|udp|gre|ospf|sctp)$' | sort -u)
    [ $bad = 0 ]
}
check "ksd.conf(5) tells every key" keys_told ksd.conf.5 server/config/config.c server/config/config_group.c server/config/config_psk.c server/config/config_trust.c
check "gm-agent.conf(5) tells every key" keys_told gm-agent.conf.5 gm-agent/config/config.c gm-agent/config/config_deny.c
e2e_end
