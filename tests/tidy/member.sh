#!/usr/bin/env bash
# In gm-agent, one file decides when the member registers, and only the protocol adapters touch IKE sessions.
set -euo pipefail
cd "$(dirname "$0")/../.."

confine() { # MESSAGE PATTERN FILE...: exactly these files of gm-agent must match the pattern.
    local found
    found=$(grep -rlE --include='*.[ch]' "$2" gm-agent | LC_ALL=C sort | xargs) || true
    [ "$found" = "${*:3}" ] || { echo "member: $1; found: $found"; exit 1; }
}

confine "only gm_schedule may access the time of the next registration" \
    '\b(next_round_ms|refresh_ms)\b' gm-agent/member/gm_schedule.{c,h}
confine "only gm_schedule may modify the schedule" \
    '\bschedule(\.|->)\w+( [-+|&]?= |\+\+|--)' gm-agent/member/gm_schedule.c
confine "only the protocol adapters may touch IKE sessions" \
    '\b(gdoi_(attempt|sa)|gikev2_(attempt|session))\b|\b(ike2_session|isakmp_sa)_\w+\(|\bstruct registration\b' \
    gm-agent/member/gm_ike{.c,.h,_gdoi.c,_gikev2.c}
echo "member: one file schedules registrations, and only adapters touch IKE sessions"
