#!/usr/bin/env bash
# sites_files.sh PROGRAMS DIRECTORY - puts guest/sites.sh and the files that it reads into a machine's /suite. Run it in the root of the tree.
set -euo pipefail
cp tests/vm/guest/sites.sh tests/lib/enrolled.sh deploy/systemd/gm-agent.service "$2"
tests/lib/enrol_once.sh "$1" > "$2/enrolled.conf"
