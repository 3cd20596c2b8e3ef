#!/usr/bin/env bash
# docs/generate.sh [OUT [ROOT]] - writes the generated pages to OUT (default: this folder). tests/tidy/docs.sh checks that they are up to date.
#
#   reference/log-messages.md                        from base/event.def
#   reference/api.md                                 from api/routes.def and api/http/problem.def
#   monitor/causes.md                                from api/health/cause.def, api/view/warning.def and gm-agent/member/agent_condition.def
#   reference/drop-counters.md                       from the comments in gm-agent/datapath/packet/counters.h and datapath.h
#   openapi.json                                     from the two API tables, api/shapes.json, api/view/warning.def and storage/group_settings.def
#   the group settings in man/ksd.conf.5             from storage/group_settings.def
#   reference/{settings.md,commands.md,man/*.md}     from the man pages
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
python3 "$here/generate.py" "${1:-$here}" "${2:-$here/..}"
python3 "$here/causes.py" "${1:-$here}" "${2:-$here/..}"
python3 "$here/drop_counters.py" "${1:-$here}" "${2:-$here/..}"
python3 "$here/openapi.py" "${1:-$here}" "${2:-$here/..}"
python3 "$here/settings.py" "${1:-$here}" "${2:-$here/..}"
python3 "$here/manpages.py" "${1:-$here}" "${2:-$here/..}"
