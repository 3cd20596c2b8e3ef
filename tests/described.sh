#!/usr/bin/env bash
# Holds all that the end-to-end scripts ask key servers, and each answer, against docs/openapi.json: tests/lib/described.sh has how.
#   tests/described.sh                  every script that it is possible with: an hour and more on two cores
#   tests/described.sh policy edits     these
# Ends with a table: how many answers there were, and how many were not as described. What did not fit stands in build/dev/test-logs.
set -u
cd "$(dirname "$(readlink -f "$0")")/.." || exit
out=$PWD/build/dev/described
# Without a key server: documents, install, install_deps, package. In a container, a virtual machine, a laboratory or on a port of their own, where no proxy comes:
# container, services, lab, workflow, ksd_process, coverage, request_limits, curl_guide, mistakes, router_procedure,
# router_symptoms, vxlan. Measures time: bench_path, failover.
without=" documents install install_deps package container services lab workflow ksd_process coverage request_limits curl_guide mistakes router_procedure router_symptoms vxlan bench_path failover "

scripts=()
if [ $# = 0 ]; then
    for script in tests/e2e/*/*.sh; do [[ $without = *" $(basename "$script" .sh) "* ]] || scripts+=("$script"); done
else
    for name in "$@"; do scripts+=(tests/e2e/*/"$name.sh"); done
fi
rm -rf "$out"
mkdir -p "$out"
QUORATE_DESCRIBED=$out QUORATE_AT_ONCE=${QUORATE_AT_ONCE:-2} tests/run "${scripts[@]}"
code=$?
printf '\n%-20s %8s %8s\n' script answers wrong
for script in "${scripts[@]}"; do
    name=$(basename "$script" .sh)
    [ ! -f "$out/$name.proxy" ] || awk -v name="$name" -v table=1 -f tests/lib/described.awk "$out/$name.proxy"
done
exit $code
