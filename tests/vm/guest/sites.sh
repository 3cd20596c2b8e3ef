# shellcheck shell=bash
# sites.sh - lib.sh with enrolled agents (tests/lib/enrolled.sh). Suites source this file.
# Their backend is "auto", which must select xfrm unless the suite sets AUTO_MAY_SELECT_USER.
. /suite/lib.sh
AGENT_UNIT=/suite/gm-agent.service
enrolled_template() { echo "$(< /suite/enrolled.conf)"; }
. /suite/enrolled.sh

eval "plain_$(declare -f suite_end)"
suite_end() {
    [ -n "${AUTO_MAY_SELECT_USER:-}" ] || check "no agent fell back to the user backend" not grep 'user: selected' "$NETLAB_DIR"/*.log
    plain_suite_end
}
