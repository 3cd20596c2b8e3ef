#!/usr/bin/env bash
# Validates the Helm chart against a real API server in a private network namespace. There is no kubelet, so no pod runs. Instead, the
# pod's environment, files and probes are reproduced in Docker, where the commands of docs/how-to/kubernetes.md are run.
# Requires helm, kubectl, kube-apiserver and etcd in PATH, or micromamba to install them from conda-forge.
set -u
E2E=qhm
. "$(dirname "$0")/../lib/e2e.sh"
. "$root/tests/lib/docker.sh"
PATH=$PATH:$root/build/kubernetes/bin
if ! type helm kubectl kube-apiserver etcd > /dev/null 2>&1; then
    command -v micromamba > /dev/null || skip "helm, kubectl, kube-apiserver or etcd is not installed"
    require "the tools install" micromamba create -qy -p "$root/build/kubernetes" -c conda-forge kubernetes-{helm,server,client} etcd
fi
netlab_up 0 1
docker_start 1
commands() { guide_commands how-to/kubernetes.md "$1"; }

token=$(openssl rand -hex 16)
echo "$token,test,1,system:masters" > "$dir/tokens"
openssl genrsa -out "$dir/sa.key" 2048 2> /dev/null
export KUBECONFIG=$dir/kubeconfig
cat > "$KUBECONFIG" <<EOF
apiVersion: v1
kind: Config
clusters: [{name: test, cluster: {server: "https://127.0.0.1:6443", certificate-authority: $dir/tls/apiserver.crt}}]
users: [{name: test, user: {token: "$token"}}]
contexts: [{name: test, context: {cluster: test, user: test}}]
current-context: test
EOF
netlab_start etcd ks1 etcd --data-dir "$dir/etcd" --log-level error
netlab_start apiserver ks1 kube-apiserver --etcd-servers http://127.0.0.1:2379 --bind-address 127.0.0.1 --cert-dir "$dir/tls" \
    --token-auth-file "$dir/tokens" --service-cluster-ip-range 10.96.0.0/24 --service-account-issuer test \
    --service-account-key-file "$dir/sa.key" --service-account-signing-key-file "$dir/sa.key"
require "the API server starts" netlab_wait 60 on 1 kubectl label namespace default pod-security.kubernetes.io/{enforce,warn}=restricted
on 1 kubectl version | sed 's/^/# /'

require "guide: install" run_on 1 "$(commands Install)"
chart="deploy/helm/quorate -f values.yaml"
dry_run="kubectl create --dry-run=server --validate=strict --warnings-as-errors -f -"
rejects() { ! run_on 1 "$2" && grep -q "$1" "$dir/out1.log"; }
check "helm lint" run_on 1 "helm lint --strict $chart"
check "a server-side dry run accepts every object" run_on 1 "helm template other $chart | $dry_run"
check "it accepts five servers and optional values" run_on 1 "helm template other $chart --set storage.className=fast \
    --set 'servers[3].advertise=ks4.example.net,servers[4].advertise=ks5.example.net,servers[4].annotations.a=b' \
    --set 'env.KSD_CLUSTER_ELECTION_MS=1000,loadBalancerSourceRanges={10.0.0.0/8}' | $dry_run"
check "it would reject a pod that may run as root" rejects PodSecurity "helm template other $chart | sed /runAsNonRoot/d | $dry_run"
check "four servers are rejected" rejects "3 or 5" "helm template other $chart --set 'servers[3].advertise=192.0.2.14'"
check "a misspelled value is rejected" rejects replicas "helm template other $chart --set replicas=3"
on 1 kubectl get statefulset quorate -o json | jq '.spec.template.spec.containers[0]' > "$dir/container.json"
on 1 kubectl get configmap quorate -o json > "$dir/config.json"
netlab_stop apiserver KILL
netlab_stop etcd

require "a base image" docker_prebuilt_base 1
docker_prebuilt "$NETLAB_BIN"
require "the image builds" run_on 1 "docker build -f deploy/container/Dockerfile --target ksd -t ksd . && docker network create pods"
spec() { jq -r "$2" "$dir/container.json" | sed "s/\$(POD_NAME)/$1/"; }
start() { # POD: with an empty volume, and with the ownership that fsGroup sets
    local mounts
    jq -r ".data[\"$1.conf\"]" "$dir/config.json" > "$clone/keys/$1.conf"
    chgrp 848 "$clone"/keys/* && chmod 0440 "$clone"/keys/*
    rm -rf "${dir:?}/$1" && install -d -g 848 -m 2775 "$dir/$1"
    spec "$1" '.env[] | select(.value) | "\(.name)=\(.value)"' > "$dir/env"
    mapfile -t mounts < <(spec "$1" ".volumeMounts[] | select(.readOnly) | \"-v=$clone/keys/\(.subPath // .subPathExpr):\(.mountPath):ro\"")
    on 1 docker run -d --name "$1" --network pods --network-alias="$1.quorate-peers"{,.default.svc} --env-file "$dir/env" --read-only \
        --cap-drop ALL --security-opt no-new-privileges -u 848:848 -v "$dir/$1:/var/lib/quorate" "${mounts[@]}" ksd > /dev/null
}
probe() { run_on 1 "docker exec $1 $(spec "$1" ".$2Probe.exec.command | join(\" \")")"; }
is_unready() { ! probe "$1" readiness; }
guide() { run_on 1 "$(commands "$1" | sed 's/kubectl exec/docker exec/g; s/ -- / /g')"; }
status() { on 1 docker exec "$1" ksctl json cluster status | json_test -r "$2"; }
start quorate-2
require "a server that waits for its peers is live" netlab_wait 20 probe quorate-2 liveness
check "it is not ready" is_unready quorate-2
start quorate-0
start quorate-1
for n in 0 1 2; do require "quorate-$n becomes ready" netlab_wait 30 probe quorate-$n readiness; done
check "the servers advertise their load balancers" netlab_wait 20 status quorate-0 \
    '.voters == 3 and ([.nodes[].address] | sort) == ["192.0.2.11", "192.0.2.12", "192.0.2.13"]'
cp "$root/deploy/container/group.conf" "$clone/groups.conf"
require "guide: apply a policy and enrol a branch" guide "Apply a policy and enrol a branch"
pod=$(on 1 docker inspect -f '{{.NetworkSettings.Networks.pods.IPAddress}}' quorate-0)
check "the certificate is valid for the load balancer's address" run_on 1 "curl -f --noproxy '*' --connect-to ::$pod: \
    --cacert ca.pem -H 'Authorization: Bearer $(cat "$clone/me.token")' https://192.0.2.11:8443/v1/cluster"
old=$(status quorate-2 '.nodes[] | select(.self) | .node_id')
on 1 docker rm -f quorate-2 > /dev/null
start quorate-2
require "a lost server is removed" netlab_wait 20 on 1 docker exec quorate-0 ksctl cluster remove "$old"
require "its successor waits" netlab_wait 20 probe quorate-2 startup
require "guide: replace a server" guide "Replace a server"
check "the cluster has three voters again" netlab_wait 30 status quorate-2 '.voters == 3'
finish
