#!/usr/bin/env bash
# One policy, in the cluster: files are offers that any of three servers takes, and no start, failover, cut file or lost quorum changes
# what nobody touched. Then the same by ksctl: apply, diff, history, rollback, export.
# Checks "Protection of secrets" (docs/security/model.md): logs and exported policies contain no pre-shared key.
set -u
E2E=qpo
. "$(dirname "$0")/../../lib/e2e.sh"

revision() { netlab_api "$1" /v1/policy | jq .revision; }
revision_is() { [ "$(revision "$1")" = "$2" ]; }
all_at() { # REVISION: each server that runs has it
    local n
    for n in 1 2 3; do revision_is "$n" "$1" || return 1; done
}
setting() { netlab_api "$1" /v1/policy/groups/G1 | jq -r ".groups[0].$2"; }
all_have() { # SETTING VALUE
    local n
    for n in 1 2 3; do [ "$(setting "$n" "$1")" = "$2" ] || return 1; done
}
reload() { kill -HUP "$(cat "$NETLAB_DIR/ksd$1.pid")"; }
start_ks() { netlab_start "ksd$1" "ks$1" "$NETLAB_BIN/ksd" -c "$NETLAB_DIR/ksd$1.conf"; }
conf() { echo "$NETLAB_DIR/ksd$1.conf"; }
edit() { sed -i "$2" "$(conf "$1")"; } # SERVER EXPRESSION
# said SERVER PATTERN: in its log, behind what was there at the last "mark".
mark() { for n in 1 2 3; do wc -l < "$NETLAB_DIR/ksd$n.log" > "$NETLAB_DIR/mark$n"; done; }
said() { tail -n +$(($(cat "$NETLAB_DIR/mark$1") + 1)) "$NETLAB_DIR/ksd$1.log" | grep -E "$2"; }
fails() { ! "$@"; }

netlab_up 1 3
netlab_psk > /dev/null
require "three key servers form one cluster" netlab_cluster 3
check "the founder's file is the first revision" netlab_wait 10 all_at 2

# ---- edit the file and reload, at every server ----
mark
edit 1 's/lifetime_s = 7200/lifetime_s = 7000/'
reload 1
check "an edit at the primary is the next revision" netlab_wait 10 all_at 3
check "its log says what changed, and who" netlab_wait 5 said 1 'POLICY_CHANGED: Policy revision 3 by reload at 10.1.11.2: group G1: tek.lifetime_s 7000, was 7200'

# glibc loads a module for UTF-16, which the sandbox must allow.
mark
cp "$(conf 1)" "$NETLAB_DIR/plain.conf"
iconv -f UTF-8 -t UTF-16 "$NETLAB_DIR/plain.conf" > "$(conf 1)"
reload 1
check "a running server reads the same file in UTF-16" netlab_wait 5 said 1 'POLICY_SAME.*revision 3'
cp "$NETLAB_DIR/plain.conf" "$(conf 1)"

# The same policy in the files of the others, as routers have it.
for n in 2 3; do
    sed -n '/^psk = /p;/^groups = (/,/^);/p' "$(conf 1)" >> "$(conf $n)"
    reload $n
    check "the same file at server $n is no new revision" netlab_wait 5 said $n 'POLICY_SAME.*revision 3'
done
check "one file at three servers is one revision" all_at 3

mark
edit 2 's/lifetime_s = 7000/lifetime_s = 6900/'
reload 2
check "an edit at a server that is not primary counts as well" netlab_wait 10 all_at 4
check "all have it" all_have tek.lifetime_s 6900
check "whose file differs now says so" netlab_wait 5 said 1 'COOP_CONFIG_MISMATCH.*tek.lifetime_s 7000, was 6900'
check "and shows it" bash -c "ip netns exec $(netlab_ns ks1) $NETLAB_BIN/ksctl policy diff file | grep -q 'tek.lifetime_s 7000, was 6900'"
differs() { [ "$(netlab_api "$1" /readyz | jq .policy.file_differs)" = "$2" ]; }
check "as readyz does" netlab_wait 5 differs 1 1

edit 3 's/retransmit_count = 2/retransmit_count = 3/'
reload 3
check "an edit of another part keeps both" netlab_wait 10 all_at 5
check "that of server 2" all_have tek.lifetime_s 6900
check "and that of server 3" all_have rekey.retransmit_count 3

mark
edit 1 's/lifetime_s = 7000/lifetime_s = 5000/'
reload 1
check "an edit of the same part is refused, with both revisions" netlab_wait 10 said 1 'POLICY_REFUSED.*revision 3.*revision 5.*tek.lifetime_s'
check "and changes nothing" all_at 5

# ---- no start and no failover changes what nobody touched ----
mark
netlab_stop ksd1
check "another is primary" netlab_wait 15 netlab_is_primary 2
start_ks 1
check "the first is back" netlab_wait 20 netlab_api 1 /readyz
check "what was refused does not come true at a start" netlab_wait 10 said 1 'COOP_CONFIG_MISMATCH'
check "nor by a failover" all_at 5
check "the role comes back to the one whose file differs" netlab_ksctl 2 cluster step-down
check "which changes nothing either" netlab_wait 10 all_at 5

# ---- a file that was cut ----
cp "$(conf 2)" "$NETLAB_DIR/whole.conf"
mark
head -c $(($(wc -c < "$NETLAB_DIR/whole.conf") - 60)) "$NETLAB_DIR/whole.conf" > "$(conf 2)"
reload 2
check "a file cut in the middle is an error with its line" netlab_wait 5 said 2 'CONFIG_ERROR: .*ksd2.conf:[1-9][0-9]*: .*unexpected end of file'
mark
: > "$(conf 2)"
reload 2
check "an empty one is an error" netlab_wait 5 said 2 'CONFIG_ERROR'
cp "$NETLAB_DIR/whole.conf" "$(conf 2)"
grep -v '^psk = ' "$NETLAB_DIR/whole.conf" | sed '/^groups = (/,/^);/d' > "$(conf 2)"
mark
reload 2
check "sections that are absent say nothing" netlab_wait 5 said 2 'POLICY_SAME'
check "all is there still" all_at 5

# ---- by ksctl ----
ctl() { netlab_ksctl 3 policy "$@" > "$NETLAB_DIR/out" 2> "$NETLAB_DIR/err"; }
says() { grep -Eq "$1" "$NETLAB_DIR/out" "$NETLAB_DIR/err"; }
check "export" ctl export "$NETLAB_DIR/groups.conf"
check "has no secret" fails grep -q "$(netlab_psk)" "$NETLAB_DIR/groups.conf"
check "applied as it is" ctl apply "$NETLAB_DIR/groups.conf"
check "it changes nothing" says 'Nothing to change: the policy matches revision 5'
sed -i 's/lifetime_s = 6900/lifetime_s = 6800/; s|"192.168.0.0/16"; }|&, { src = "172.16.0.0/12"; dst = "172.16.0.0/12"; }|' "$NETLAB_DIR/groups.conf"
iconv -f UTF-8 -t UTF-16 "$NETLAB_DIR/groups.conf" > "$NETLAB_DIR/saved.conf"
check "also as Windows saves it" ctl apply "$NETLAB_DIR/saved.conf" --dry-run
check "a dry run" ctl apply "$NETLAB_DIR/groups.conf" --dry-run
check "tells the changes" says 'tek.lifetime_s 6800, was 6900'
check "and makes none" all_at 5
check "apply" ctl apply "$NETLAB_DIR/groups.conf"
check "is one revision for all that changed" netlab_wait 5 all_at 6
check "diff tells it" ctl diff
check "in words" says 'tek.lifetime_s 6800, was 6900'
check "history tells who" ctl history
check "with name and server" says '^6 .*@.* by ksctl at 10.1.21.2'
check "and the reloads" says '^4 .*reload at 10.1.12.2'
check "an old revision is shown" ctl show 3
check "as it was" says 'lifetime_s = 7000'
check "rollback" ctl rollback 5
check "is a new revision" netlab_wait 5 all_at 7
check "with the old words" all_have tek.lifetime_s 6900

put() { # HEADER BODY
    netlab_in ks2 curl -sS --unix-socket "$NETLAB_DIR/ks2.data/ksd.sock" -o "$NETLAB_DIR/out" -w '%{http_code}' -X PATCH -H 'Content-Type: application/json' -H "$1" -d "$2" \
        'http://127.0.0.1:8480/v1/policy/groups/G1?author=a%20script'
}
check "REST: a change for the present revision is taken" [ "$(put 'If-Match: "7"' '{"tek": {"lifetime_s": 6650}}')" = 200 ]
check "REST: one for an older is a conflict" [ "$(put 'If-Match: "7"' '{"tek": {"lifetime_s": 6500}}')" = 409 ]
check "REST: which tells the present one" [ "$(jq .revision "$NETLAB_DIR/out")" = 8 ]
check "a file of an older revision is refused where both changed" fails ctl apply "$NETLAB_DIR/groups.conf"
check "with the difference" says 'revision 5, but revision 8 .*tek.lifetime_s'
check "and the present revision" says 'current revision is 8'
check "unless it is said to go over that one" ctl apply "$NETLAB_DIR/groups.conf" --over 8
check "then it counts" netlab_wait 5 all_have tek.lifetime_s 6800
check "over another one it does not" fails ctl apply "$NETLAB_DIR/groups.conf" --over 3

# ---- without a quorum ----
check "all at one revision" netlab_wait 5 all_at 9
netlab_stop ksd2
netlab_stop ksd3
gone() { netlab_api 1 /readyz | json_test '.reason != ""'; }
check "the first is alone" netlab_wait 20 gone
check "ksctl is refused there" fails netlab_ksctl 1 policy rollback 5
mark
edit 1 's/lifetime_s = 5000/lifetime_s = 4000/'
reload 1
check "so is a reload, with the reason" netlab_wait 20 said 1 'POLICY_REFUSED.*no quorum'
start_ks 2
start_ks 3
check "the quorum is back" netlab_wait 30 netlab_api 1 /readyz
check "and the edit did not come true" netlab_wait 10 all_at 9
netlab_stop ksd1
start_ks 1
check "nor at a start" netlab_wait 30 netlab_api 1 /readyz
check "of that server" netlab_wait 10 all_at 9
check "the three hold the same" netlab_wait 15 netlab_same 1 2 3

# ---- undo ----
patch() { netlab_in ks3 curl -fsS -o /dev/null -X PATCH -H 'Content-Type: application/json' -d "$1" http://127.0.0.1:8480/v1/policy; }
on_terminal() { # ANSWER ARGUMENT...
    echo "$1" | netlab_in ks3 script -qec "$NETLAB_BIN/ksctl policy ${*:2}" /dev/null > "$NETLAB_DIR/out" 2> "$NETLAB_DIR/err"
}
check "revision 10 adds a key" patch '{"psk": {"10.9.0.1": {"secret": "the key of a stolen router"}}}'
check "revision 11 changes a timer" patch '{"groups": {"G1": {"tek": {"lifetime_s": 6100}}}}'
check "revision 12 deletes the key" patch '{"psk": {"10.9.0.1": null}}'
check "the timer change is undone" ctl undo 11
check "and the key stays deleted" fails says 'pre-shared key'
check "undoing the addition conflicts with the deletion" fails ctl undo 10
check "and the error names it" says 'revision 12 also changed the pre-shared key for 10.9.0.1/32'
check "on a terminal, a declined rollback fails" fails on_terminal n rollback 10
check "after naming the key" says 'Restores access: deleted pre-shared key for 10.9.0.1/32'
check "and changes nothing" revision_is 3 13
check "a confirmed undo restores the key" on_terminal y undo 12
check "which the log reports" netlab_wait 5 said 3 'POLICY_ACCESS_RESTORED.*revision 14.*10.9.0.1/32'
check "as does the audit log" netlab_wait 5 said 3 'API_AUDIT.*restores access: deleted pre-shared key for 10.9.0.1/32'
check "undoing that asks nothing" on_terminal n undo 14
check "--yes does not restore it" fails on_terminal y undo 15 --yes
check "and the refusal names the key" says 'deleted pre-shared key for 10.9.0.1/32'
check "--readmit skips the question" on_terminal n undo 15 --readmit
check "the key is deleted again" ctl undo 16
check "the address becomes a branch with its own key" netlab_ksctl 3 branch add 10.9.0.1 --group G1 --secret-file "$NETLAB_DIR/psk"
check "a rollback succeeds" ctl rollback 10
check "without replacing that key" says 'key for 10.9.0.1 is not restored'

# ---- losing protection; tests/e2e/api/coverage.sh checks the calculation ----
mark
typo=$NETLAB_DIR/typo.conf
before=$(revision 3)
stops='stops being encrypted: ip 192.168.0.0/16 -> 192.168.0.0/16'
ctl export "$typo"
sed -i 's/dst = "192.168/dst = "192.169/' "$typo"
check "on a terminal, a declined loss of protection fails" fails on_terminal n apply "$typo"
check "after naming the traffic" says "$stops"
check "and changes nothing" revision_is 3 "$before"
denies=$(printf '{ action = "deny"; protocol = "tcp"; dst_port = %d; }, ' {1..5})
netlab_ksctl 3 policy export | sed "s/\bpolicy = (/& $denies/" > "$NETLAB_DIR/denies.conf"
check "a long list of losses is declined" fails on_terminal n apply "$NETLAB_DIR/denies.conf"
check "after saying how to see all of it" says 'To list the rest'
# Answers only after another change, which makes the first preview obsolete.
overtaken() {
    : > "$NETLAB_DIR/out"
    {
        netlab_wait 10 says 'Apply it' && patch '{"groups": {"G1": {"tek": {"lifetime_s": 6200}}}}'
        printf 'y\ny\n'
    } | netlab_in ks3 script -qefc "$NETLAB_BIN/ksctl policy apply $typo" /dev/null > "$NETLAB_DIR/out"
}
check "a confirmed change is applied" overtaken
check "after a second preview, because another change came first" says 'previewing again'
check "which is kept" netlab_wait 5 all_have tek.lifetime_s 6200
check "the log reports the loss" netlab_wait 5 said 3 'POLICY_PROTECTION_LOST.*group G1'
check "as does the audit log" netlab_wait 5 said 3 "API_AUDIT.*$stops"
check "a script needs no --yes, because the group never had a member" ctl undo $((before + 2))
check "but is warned on stderr" grep -q 'Warning: group G1: protection is lost: ip 192.168.0.0/16 -> 192.169.0.0/16' "$NETLAB_DIR/err"
check "--yes skips the question for a file" on_terminal n apply "$typo" --over $((before + 3)) --yes
check "the typo is undone" ctl undo $((before + 4))
undo_loses() {
    netlab_in ks3 curl -fsS -H 'Content-Type: application/json' -d "{\"revision\": $((before + 5))}" \
        'http://127.0.0.1:8480/v1/policy/undo?act=0123456789abcdef0123456789abcdef' |
        json_test ".revision == $((before + 6)) and .count > 0 and .warnings[0].code == \"protection-lost\""
}
check "the API warns of a loss" undo_loses
check "also in its reply to a repeated request" undo_loses
check "which is undone" ctl undo $((before + 6))
ctl export "$typo"
sed -i 's/dst = "192.168/dst = "192.170/' "$typo"
sed -i '/^psk = /d;/^groups = (/,/^);/d' "$(conf 3)"
sed -n '/^revision/p;/^groups = (/,/^);/p' "$typo" >> "$(conf 3)"
reload 3
audited() { netlab_api 2 '/v1/audit' | json_test --arg text "$stops" 'any(.records[]; .who == "ksd.conf" and (.text | contains($text)))'; }
check "a reload that loses protection is in the cluster's audit log" netlab_wait 10 audited
audited_with_revision() {
    netlab_api 2 '/v1/audit' | json_test --arg text "$stops" \
        'any(.records[]; .who == "root" and (.what | startswith("policy revision")) and (.text | contains($text)))'
}
check "the request's loss of protection was committed with its revision" audited_with_revision
check "no secret is in a log" fails grep -q "$(netlab_psk)" "$NETLAB_DIR"/ksd?.log
e2e_end
