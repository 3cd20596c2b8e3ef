#!/usr/bin/env bash
# tests/long/helm.sh [install|upgrade] - runs the Helm chart on three real Kubernetes nodes, with the commands of docs/install/kubernetes.md.
#   install  validation, bootstrap, two branches, drained nodes, a rekey through a Service, lost volumes and a recovery
#   upgrade  from the chart and image of the previous release, with traffic
# Both run by default. tests/lib/kubernetes.sh describes the cluster.
set -u
E2E=qhm
# shellcheck source=tests/lib/e2e.sh
. "$(dirname "$0")/../lib/e2e.sh"
. "$root/tests/lib/docker.sh"
. "$root/tests/lib/kubernetes.sh"
scenarios=${1:-install upgrade}
[[ ${1:-install} =~ ^(install|upgrade)$ ]] || { echo "usage: $0 [install|upgrade]" >&2; exit 2; }
released=ca5a5827
version=$(sed -n 's/^version: //p' "$root/deploy/helm/quorate/Chart.yaml")
image=registry.example.net/quorate/ksd
OUTAGE_S_MAX=5 # An election takes about a second, and a pod that its peers have not verified costs 15 s or more.

trap 'k8s_down; netlab_down; rm -rf --one-file-system "$dir"' EXIT
finish() {
    local n
    if [ "$failed" != 0 ]; then
        { kubectl get pods -o wide; ks 0 status; ks 0 cluster status; } > "$dir/state.log" 2>&1
        for n in 0 1 2; do kubectl logs "quorate-$n" > "$dir/pod$n.log" 2>&1; done
    fi
    k8s_down
    e2e_end
}

run() { k8s_client env -C "$clone" timeout 1200 bash -e -o pipefail -c "$1" > "$dir/out.log" 2>&1 < /dev/null; }
guide() { run "$(guide_commands install/kubernetes.md "$1")"; }
rejects() { ! run "$2" && grep -q "$1" "$dir/out.log"; }
ks() { kubectl exec "quorate-$1" -- ksctl "${@:2}"; }
cluster_has() { ks "$1" json cluster status | json_test -r "$2"; }
pods_ready() { netlab_wait 90 kubectl wait --for condition=Ready pod/quorate-{0,1,2} --timeout 5s; }
pod_probe() { # POD KIND: runs the command of the pod's liveness or readiness probe.
    local words
    mapfile -t words < <(kubectl get "pod/quorate-$1" -o json | jq -r ".spec.containers[0].$2Probe.exec.command[]")
    kubectl exec "quorate-$1" -- "${words[@]}"
}
fails_probe() { pod_probe "$@" 2>&1 | grep -q 'command terminated with exit code 1$'; }
is_healthy() { ks 0 json status | json_test '.state == "healthy"' && cluster_has 0 '.voters == 3 and (.nodes | length) == 3'; }

# The images come from the project's Dockerfile, with the programs under test.
build_image() { # BIN TREE VERSION
    docker_prebuilt "$1" "$2" && run_on 4 "docker build -f $2/deploy/container/Dockerfile --target ksd -t $image:$3 $2"
}
build_images() {
    local bin
    docker_prebuilt_base 4 && build_image "$NETLAB_BIN" "$clone" "$version" || return
    if [[ $scenarios = *upgrade* ]]; then
        bin=$("$root/tests/lib/released.sh" $released) && mkdir "$dir/old" && git -C "$root" archive $released deploy | tar -x -C "$dir/old" &&
            build_image "$bin" "$dir/old" previous || return
    fi
    run_on 4 "printf 'FROM prebuilt-base\nENTRYPOINT [\"/bin/sleep\", \"infinity\"]\n' | docker build -t $K8S_PAUSE_IMAGE - &&
        docker save -o $dir/images.tar $image $K8S_PAUSE_IMAGE"
}

# The last pod gets its volume first, so it starts without its peers.
install_chart() { # COMMANDS
    local n
    k8s_volume 3 data-quorate-2 && run "$1" || return
    check "a server that waits for its peers is live" netlab_wait 60 pod_probe 2 liveness
    check "it is not ready" fails_probe 2 readiness
    for n in 1 2; do k8s_volume $n "data-quorate-$((n - 1))" || return; done
    for n in 1 2 3; do k8s_balancer $n "quorate-$((n - 1))" || return; done
}
uninstall() {
    netlab_stop gm1
    netlab_stop gm2
    guide Uninstall && run "kubectl delete --wait pvc,pv --all && kubectl delete secret quorate && rm -r keys"
}

branch() { # N ARGUMENT...: gm-agent, with that branch's own /run and /var/lib
    # shellcheck disable=SC2016 # "ip netns exec" unshares the mount namespace.
    agent=(sh -c 'mount --bind "$0/run" /run && mount --bind "$0/lib" /var/lib && exec "$@"' "$dir/site$1"
        "$NETLAB_BIN/gm-agent" -c "$dir/site$1/gm-agent.conf" "${@:2}")
}
branch_start() { branch "$1" && netlab_start "gm$1" "gm$1" "${agent[@]}"; }
branch_enrol() { # N
    rm -rf "${dir:?}/site$1"
    mkdir -p "$dir/site$1"/{run/quorate,lib}
    branch "$1" enrol --server 192.0.2.11 --token - --backend user
    ks 0 enrol token G1 "10.1.$((12 + $1)).2" | netlab_in "gm$1" "${agent[@]}" >> "$dir/enrol.log" 2>&1 && branch_start "$1"
}
set_up_group() {
    sed '/^groups = /,/^} );/!d' "$root/docs/install/kubernetes.md" > "$clone/groups.conf"
    require "guide: apply a policy and enrol a branch" guide "Apply a policy and enrol a branch"
    check "the API answers at the load balancer's address" netlab_wait 20 api 1 /v1/cluster
    check "the first branch enrols" branch_enrol 1
    require "the second branch enrols" branch_enrol 2
    netlab_capture wire wan gm2 "esp or icmp"
    require "the branches exchange traffic" netlab_wait 30 e2e_pings 1 2
    netlab_stop wire
    check "it is encrypted" test "$(netlab_count "$dir/wire.pcap" esp)" -ge 6
    require "the cluster is healthy" netlab_wait 30 is_healthy
}
api() { # N PATH
    netlab_in wan curl -fsS --connect-timeout 1 -m 2 --noproxy '*' --cacert "$clone/ca.pem" -H "Authorization: Bearer $(< "$clone/me.token")" \
        "https://$(k8s_balancer_address "$1"):8443$2"
}

has_quorum() { api "$1" /readyz | json_test '.minority == null'; } > /dev/null 2>&1
# The observer records the times at which some server has a quorum, so a gap in its log is an outage. It asks one server until that fails.
observe() {
    local n=1
    date +%s > "$dir/quorum"
    for _ in $(seq 3600); do
        if has_quorum $n; then date +%s >> "$dir/quorum" && sleep 0.5; else n=$((n % 3 + 1)) && sleep 0.1; fi
    done &
    echo $! > "$dir/observer.pid"
}
quorum_survived() { # Ends the observation.
    local outage_s
    netlab_stop observer
    outage_s=$({ cat "$dir/quorum"; date +%s; } | awk 'NR > 1 && $1 - last > most { most = $1 - last } { last = $1 } END { print most + 0 }')
    echo "# longest time between two observations of a quorum: $outage_s s"
    [ "$outage_s" -le $OUTAGE_S_MAX ]
}
start_traffic() { e2e_ping_start traffic h1 3600 1800 -i 0.5 192.168.14.10; }
lost_no_packet() { # Ends the traffic. The last answer must be a recent one, or a loss that never ends would pass.
    netlab_wait 5 e2e_answers traffic $(($(e2e_log_count traffic 'bytes from') + 1)) && netlab_stop traffic && e2e_each_answered traffic 10
}

check_validation() {
    local chart="deploy/helm/quorate -f values.yaml" dry_run="kubectl create --dry-run=server --validate=strict --warnings-as-errors -f -"
    check "helm lint" run "helm lint --strict $chart"
    check "a server-side dry run accepts every object" run "helm template other $chart | $dry_run"
    check "it accepts five servers and optional values" run "helm template other $chart --set storage.className=fast \
        --set 'servers[3].advertise=ks4.example.net,servers[4].advertise=ks5.example.net,servers[4].annotations.a=b' \
        --set 'env.KSD_CLUSTER_ELECTION_MS=1000,loadBalancerSourceRanges={10.0.0.0/8}' | $dry_run"
    check "it would reject a pod that may run as root" rejects PodSecurity "helm template other $chart | sed /runAsNonRoot/d | $dry_run"
    check "four servers are rejected" rejects "3 or 5" "helm template other $chart --set 'servers[3].advertise=192.0.2.14'"
    check "a misspelled value is rejected" rejects replicas "helm template other $chart --set replicas=3"
}

# Only the disruption budget paces the evictions.
check_drain() {
    local n
    observe
    start_traffic
    for n in 3 2 1; do require "node $n is drained" run "kubectl drain node$n --timeout 300s && kubectl uncordon node$n"; done
    require "all pods are ready again" pods_ready
    check "the quorum survived" quorum_survived
    check "no packet was lost" lost_no_packet
}

has_no_flow() { ! netlab_in "ks$1" grep 'udp .*10\.1\.13\.2 ' /proc/net/nf_conntrack; }
# The agent's status report can reveal a rekey before the retransmission arrives. It then registers, and the attempt proves nothing.
rekey_reaches_branch() { # POD
    local received outcomes='GM_RECV_REKEY|GM_BEHIND' before
    received=$(e2e_log_count gm1 GM_RECV_REKEY) before=$(e2e_log_count gm1 "$outcomes")
    netlab_wait 30 ks "$1" rekey G1 && netlab_wait 20 e2e_log_at_least gm1 "$outcomes" $((before + 1)) &&
        e2e_log_at_least gm1 GM_RECV_REKEY $((received + 1))
}
retry() { # ATTEMPTS COMMAND...
    local attempt
    for ((attempt = 1; attempt <= $1; attempt++)); do
        "${@:2}" && return
        echo "# attempt $attempt failed"
    done
    return 1
}
registered_port() { kubectl logs "quorate-$1" | grep -oP 'rekey address 10\.1\.13\.2:\K\d+' | tail -n 1; }
is_translated() { different_value "$(registered_port "$1")" 848; }
# A rekey leaves the node masqueraded. A registration during the life of that flow collides with it, and gets another source port.
rekey_after_translation() { # NODE
    local pod=$(($1 - 1))
    netlab_wait 150 has_no_flow "$1" && rekey_reaches_branch "$pod" || return
    netlab_stop gm1 USR2
    rm -rf "$dir"/site1/lib/*
    sed -i "s/^servers = .*/servers = ( \"$(k8s_balancer_address "$1")\" );/" "$dir/site1/gm-agent.conf"
    branch_start 1
    netlab_wait 10 is_translated "$pod" && netlab_wait 30 has_no_flow "$1" && rekey_reaches_branch "$pod"
}
check_translated_port() {
    local node
    node=$(cluster_has 0 '.nodes[] | select(.primary) | .address[-1:]')
    netlab_in "ks$node" sysctl -qw net.netfilter.nf_conntrack_udp_timeout{,_stream}=8
    check "a rekey reaches a branch whose translated port has expired" retry 5 rekey_after_translation "$node"
}

lose_volume() { kubectl delete "pvc/data-quorate-$1" "pod/quorate-$1" > /dev/null && k8s_volume $(($1 + 1)) "data-quorate-$1"; }
is_unready() { kubectl get "pod/quorate-$1" -o json | json_test '.status.containerStatuses[0] | .started and (.ready | not)'; }
check_replacement() {
    require "a volume is lost" lose_volume 2
    check "the new pod waits, live but not ready" netlab_wait 60 is_unready 2
    require "guide: replace a server" guide "Replace a server"
    require "all pods are ready" pods_ready
    check "the cluster has three voters again" netlab_wait 30 cluster_has 2 '.voters == 3'
    check "the cluster is healthy with three voters" netlab_wait 20 is_healthy
    check "the branches exchange traffic" e2e_pings 1 2
}

check_full_restart() {
    start_traffic
    kubectl delete pod quorate-{0,1,2} > /dev/null
    require "all pods become ready after a simultaneous restart" pods_ready
    check "no packet was lost" lost_no_packet
}

serves_without_quorum() { api 1 /readyz && ! has_quorum 1; }
check_recovery() {
    local n
    for n in 1 2; do require "the volume of pod $n is lost" lose_volume $n; done
    check "the survivor is not ready without a quorum" netlab_wait 30 is_unready 0
    check "it still serves members, which the observer does not mistake for a quorum" netlab_wait 10 serves_without_quorum
    require "guide: recover" guide Recover
    require "all pods are ready" pods_ready
    check "the recovered cluster is healthy with three voters" netlab_wait 60 is_healthy
    check "the branches exchange traffic" netlab_wait 30 e2e_pings 1 2
}

scenario_install() {
    require "guide: install" install_chart "$(guide_commands install/kubernetes.md Install)"
    check_validation
    require "all pods become ready" pods_ready
    check "the servers advertise their load balancers" netlab_wait 20 cluster_has 0 \
        '.voters == 3 and ([.nodes[].address] | sort) == ["192.0.2.11", "192.0.2.12", "192.0.2.13"]'
    set_up_group
    check "the group has a reserve of 12 hours" has_new_timers api 1 /v1/groups
    check_translated_port
    check_replacement
    check_drain
    check_full_restart
    check_recovery
}

runs_image() { kubectl get pod quorate-{0,1,2} -o json | json_test "[.items[].spec.containers[0].image] | unique == [\"$image:$1\"]"; }
scenario_upgrade() {
    require "the previous release installs" install_chart \
        "$(guide_commands install/kubernetes.md Install | sed "s| deploy/helm| $dir/old/deploy/helm|; s|$image:.*|$image:previous|")"
    require "all pods become ready" pods_ready
    set_up_group
    observe
    start_traffic
    sed -i "s|^image: .*|image: $image:$version|" "$clone/values.yaml"
    require "guide: upgrade" guide Upgrade
    check "the quorum survived" quorum_survived
    check "no packet was lost" lost_no_packet
    check "every server runs the new image" runs_image "$version"
    check "the cluster is healthy" netlab_wait 20 is_healthy
    check "a rekey reaches the branch" retry 5 rekey_reaches_branch 0

    # The refusal depends only on the tag, so these pods need not start.
    require "a release with the tag 0.6.0 installs" run "helm install other $dir/old/deploy/helm/quorate -f values.yaml --set image=$image:0.6.0"
    check "its rolling update is refused" rejects "0.7.0 first" "helm upgrade other deploy/helm/quorate -f values.yaml"
    check "the printed command lifts the refusal" run "$(grep -o "kubectl [^']*" "$dir/out.log")
        helm upgrade other deploy/helm/quorate -f values.yaml && helm uninstall other"
}

k8s_require
[[ $scenarios != *upgrade* ]] || git -C "$root" cat-file -e "$released^{commit}" 2> /dev/null || skip "this clone lacks the commit of the previous release"
netlab_up 2 4
docker_start 4
require "the images build" build_images
netlab_stop docker4
require "Kubernetes starts" k8s_up "$dir/images.tar"
kubectl version | sed 's/^/# /'
for scenario in $scenarios; do
    "scenario_$scenario"
    require "guide: uninstall" uninstall
done
finish
