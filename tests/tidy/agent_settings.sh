#!/usr/bin/env bash
# A test whose agents do not have enrolment's settings gives the reason on the same line. See tests/lib/enrolled.sh.
cd "$(dirname "$0")/../.." || exit
! grep -rnE --exclude={sites,enrolled}.sh '^\. /suite/lib\.sh$|^[^#]*AGENT_SETTINGS=handwritten[^#]*$' tests/{e2e,lib,long,vm} ||
    { echo "Use enrolled agents (in a virtual machine, source /suite/sites.sh), or add a comment that says why not."; exit 1; }
