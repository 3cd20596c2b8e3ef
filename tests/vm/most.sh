#!/usr/bin/env bash
# Half of what tests/vm/run.sh does, for a machine with two cores: rest.sh has the others.
exec "$(dirname "$0")/run.sh" branch.sh router.sh two_routers.sh gcm.sh recipes.sh unlisted.sh setups.sh
