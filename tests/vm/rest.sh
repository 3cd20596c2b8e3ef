#!/usr/bin/env bash
# The other half of tests/vm/run.sh, for a machine with two cores: tests/run has both side by side.
exec "$(dirname "$0")/run.sh" rekeys.sh closed.sh returns.sh firewall.sh auto.sh switch.sh anti_replay.sh offload.sh traps.sh vrfs.sh engines.sh dual.sh@6.12
