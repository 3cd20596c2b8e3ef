# shellcheck shell=bash
# sites.sh - lib.sh with enrolled agents (tests/lib/enrolled.sh). Suites source this file.
# Their backend is "auto", which must select xfrm unless the suite sets AUTO_MAY_SELECT_USER.
. /suite/lib.sh
AGENT_UNIT=/suite/gm-agent.service
enrolled_template() { echo "$(< /suite/enrolled.conf)"; }
. /suite/enrolled.sh

clock() { # sets "now" to the milliseconds since power on
    read -r now _ < /proc/uptime
    now=$((10#${now/./} * 10))
}
sleep_until() { # MS
    local now left
    while clock && ((now < $1)); do
        printf -v left %d.%03d $((($1 - now) / 1000)) $((($1 - now) % 1000))
        sleep "$left"
    done
}
# elapse MS: for a span that is part of the experiment, such as an outage or the time during which a stream is judged.
elapse() {
    local now
    clock
    sleep_until $((now + $1))
}

eval "plain_$(declare -f suite_end)"
suite_end() {
    [ -n "${AUTO_MAY_SELECT_USER:-}" ] || check "no agent fell back to the user backend" not grep 'user: selected' "$NETLAB_DIR"/*.log
    plain_suite_end
}
