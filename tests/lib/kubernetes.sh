# shellcheck shell=bash disable=SC2154
# A real Kubernetes cluster for tests. Source it after docker.sh, and call k8s_up after "netlab_up SITES 3".
#
# The nodes run in the lab namespaces ks1 to ks3, and the control plane and CoreDNS in the namespace wan. Each node also has its own mount,
# PID, IPC, UTS and cgroup namespaces, in cgroups below the caller's, and cannot change the host-wide sysctls that a kubelet sets.
# The lab has no route out, so images are imported from a file. Volumes are local, and static routes stand in for a load balancer.
K8S_DIR=$NETLAB_DIR/k8s
K8S_PAUSE_IMAGE=localhost/pause:1
k8s_api=10.1.11.1
k8s_tools=$root/build/kubernetes
PATH=$k8s_tools/bin:$PATH

# k8s_require: skips the script unless this host can run the cluster. Missing programs are installed in build/kubernetes.
k8s_require() {
    local name
    grep -q '^[0-9]*:memory:' /proc/self/cgroup || skip "the Kubernetes nodes need a host with cgroup v1"
    for name in $(k8s_cgroups 1); do [ -w "${name%/*}" ] || skip "the Kubernetes nodes need to create a cgroup in ${name%/*}"; done
    for name in containerd ctr runc iptables; do command -v $name > /dev/null || skip "$name is not installed"; done
    if ! type helm kubectl kubelet kube-{apiserver,controller-manager,scheduler,proxy} etcd coredns > /dev/null 2>&1; then
        command -v micromamba > /dev/null || skip "Kubernetes, helm, etcd or coredns is not installed, and neither is micromamba"
        # Later kubelets do not start with cgroup v1.
        require "Kubernetes installs" micromamba create -qy -p "$k8s_tools" -c conda-forge kubernetes-{server,node,client}=1.34 kubernetes-helm etcd coredns
    fi
    [ -x "$k8s_tools/cni/usr/lib/cni/ptp" ] || require "the network plugins install" k8s_unpack_cni
}
k8s_unpack_cni() {
    mkdir -p "$k8s_tools/cni" && env -C "$NETLAB_DIR" apt-get -qq -o APT::Sandbox::User=root download containernetworking-plugins &&
        dpkg-deb -x "$NETLAB_DIR"/containernetworking-plugins_*.deb "$k8s_tools/cni"
}

k8s_client() { netlab_in wan env "HOME=$K8S_DIR" "KUBECONFIG=$K8S_DIR/config" "$@"; } # COMMAND...
kubectl() { k8s_client kubectl "$@"; }

k8s_cgroups() { # N: the cgroup of that node in each hierarchy
    awk -F: -v name="$NETLAB-$1" '{ sub(/^name=/, "", $2); print "/sys/fs/cgroup/" ($2 ? $2 : "unified") $3 "/" name }' /proc/self/cgroup
}

k8s_node_init() { # NAME ADDRESS IMAGES: process 1 of a node
    set -e
    local node=$K8S_DIR/$1 name
    hostname "$1"
    mount -t tmpfs tmpfs /run
    mount -t tmpfs tmpfs /sys/fs/cgroup
    while IFS=: read -r _ name _; do
        [ -n "$name" ] || continue
        mkdir "/sys/fs/cgroup/${name#name=}"
        mount -t cgroup -o "${name/#name=/none,name=}" cgroup "/sys/fs/cgroup/${name#name=}"
    done < /proc/self/cgroup
    for name in lib log; do
        mkdir "$node/$name"
        mount --bind "$node/$name" "/var/$name"
    done
    # The kubelet would write these host-wide settings. It gets private files with the values that it wants.
    for name in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 kernel/keys/root_max{keys=1000000,bytes=25000000}; do
        echo "${name#*=}" > "/run/${name##*/}"
        mount --bind "/run/${name##*/}" "/proc/sys/${name%=*}"
    done
    mount --make-rshared /
    containerd -c "$node/containerd.toml" > "$node/containerd.log" 2>&1 &
    timeout 120 sh -c 'until [ -S /run/containerd/containerd.sock ]; do sleep 0.2; done'
    ctr -n k8s.io images import "$3"
    # A limit of 0 leaves the size of the host's connection tracking table alone.
    kube-proxy --kubeconfig "$K8S_DIR/config" --cluster-cidr 10.244.0.0/16 --conntrack-max-per-core 0 \
        --oom-score-adj "$(< /proc/self/oom_score_adj)" > "$node/proxy.log" 2>&1 &
    kubelet --kubeconfig "$K8S_DIR/config" --config "$K8S_DIR/kubelet.yaml" --node-ip "$2" &
    wait
}

k8s_node_start() { # N IMAGES
    local node=$K8S_DIR/node$1 address name
    address=$(netlab_ks_net "$1").2
    mkdir -p "$node/cni"
    cat > "$node/containerd.toml" <<CONF
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "$K8S_PAUSE_IMAGE"
restrict_oom_score_adj = true
disable_hugetlb_controller = true
cni = { bin_dir = "$k8s_tools/cni/usr/lib/cni", conf_dir = "$node/cni" }
CONF
    jq -n --arg subnet "10.244.$1.0/24" '{cniVersion: "0.4.0", name: "pods",
        plugins: [{type: "ptp", ipam: {type: "host-local", subnet: $subnet, routes: [{dst: "0.0.0.0/0"}]}}]}' > "$node/cni/pods.conflist"
    netlab_in "ks$1" iptables -t nat -A POSTROUTING -s 10.244.0.0/16 ! -d 10.244.0.0/16 -j MASQUERADE
    for name in "10.244.$1.0/24" "$(k8s_balancer_address "$1")"; do netlab_in wan ip route add "$name" via "$address"; done
    (
        for name in $(k8s_cgroups "$1"); do
            mkdir -p "$name"
            [[ $name != */cpuset/* ]] || cp "$name"/../cpuset.{cpus,mems} "$name"
            echo $BASHPID > "$name/cgroup.procs"
        done
        export K8S_DIR
        export -f k8s_node_init
        exec ip netns exec "$(netlab_ns "ks$1")" unshare -muiCpf --mount-proc --kill-child bash -c 'k8s_node_init "$@"' init "node$1" "$address" "$2"
    ) > "$NETLAB_DIR/node$1.log" 2>&1 < /dev/null &
    echo $! > "$NETLAB_DIR/node$1.pid"
}

k8s_configure() {
    local token
    mkdir -p "$K8S_DIR"
    token=$(openssl rand -hex 16)
    echo "$token,test,1,system:masters" > "$K8S_DIR/tokens"
    openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=test -addext "subjectAltName=IP:$k8s_api" -keyout "$K8S_DIR/key" -out "$K8S_DIR/crt" 2> /dev/null
    install -m 600 /dev/stdin "$K8S_DIR/config" <<CONF
apiVersion: v1
kind: Config
clusters: [{name: test, cluster: {server: "https://$k8s_api:6443", certificate-authority: $K8S_DIR/crt}}]
users: [{name: test, user: {token: "$token"}}]
contexts: [{name: test, context: {cluster: test, user: test}}]
current-context: test
CONF
    cat > "$K8S_DIR/kubelet.yaml" <<CONF
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
clusterDNS: [$k8s_api]
clusterDomain: cluster.local
resolvConf: ""
protectKernelDefaults: true
oomScoreAdj: $(< /proc/self/oom_score_adj)
failSwapOn: false
imageGCHighThresholdPercent: 100
evictionHard: {memory.available: 1Mi}
volumePluginDir: /var/lib/kubelet/volume-plugins
CONF
    # The times are kubeadm's. They determine how long the name of a restarted pod leads to its old address.
    cat > "$K8S_DIR/Corefile" <<CONF
.:53 {
    bind $k8s_api
    kubernetes cluster.local {
        kubeconfig $K8S_DIR/config test
        ttl 30
    }
    cache 30
}
CONF
}

# k8s_up IMAGES: starts the cluster. IMAGES is an archive from "docker save" that includes K8S_PAUSE_IMAGE.
k8s_up() {
    local n client=(--kubeconfig "$K8S_DIR/config" --leader-elect=false --secure-port 0)
    k8s_configure
    netlab_start etcd wan etcd --data-dir "$K8S_DIR/etcd" --log-level error --unsafe-no-fsync
    netlab_start apiserver wan kube-apiserver --etcd-servers http://127.0.0.1:2379 --{bind,advertise}-address="$k8s_api" \
        --tls-cert-file "$K8S_DIR/crt" --{tls-private,service-account,service-account-signing}-key-file="$K8S_DIR/key" \
        --token-auth-file "$K8S_DIR/tokens" --service-cluster-ip-range 10.96.0.0/24 --service-account-issuer test \
        --kubelet-preferred-address-types InternalIP
    netlab_wait 60 kubectl label namespace default pod-security.kubernetes.io/{enforce,warn}=restricted || return
    netlab_start controller wan kube-controller-manager "${client[@]}" --flex-volume-plugin-dir "$K8S_DIR/flex"
    netlab_start scheduler wan kube-scheduler "${client[@]}"
    netlab_start dns wan coredns -conf "$K8S_DIR/Corefile"
    for n in 1 2 3; do k8s_node_start $n "$1"; done
    netlab_wait 90 kubectl wait --for condition=Ready node/node{1,2,3} --timeout 5s
}

k8s_volume() { # N CLAIM: provides an empty volume on node N for the next claim of that name
    local path
    path=$(mktemp -d "$K8S_DIR/volume.XXXXXX") && chmod 755 "$path" && kubectl create -f - > /dev/null <<CONF
apiVersion: v1
kind: PersistentVolume
metadata: {generateName: $2-}
spec:
  capacity: {storage: 2Gi}
  accessModes: [ReadWriteOnce]
  local: {path: $path}
  claimRef: {namespace: default, name: $2}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [node$1]}]}]}}
CONF
}

k8s_balancer_address() { echo "192.0.2.1$1"; } # N: the address that is routed to node N
k8s_balancer() { # N SERVICE: assigns that address to a LoadBalancer Service. kube-proxy does the rest.
    kubectl patch service "$2" --subresource status -p "{\"status\":{\"loadBalancer\":{\"ingress\":[{\"ip\":\"$(k8s_balancer_address "$1")\"}]}}}" > /dev/null
}

k8s_down() { # Call it before netlab_down.
    local n name
    for name in node{1,2,3} dns scheduler controller apiserver etcd; do netlab_stop "$name" KILL; done 2> /dev/null
    for name in $(for n in 1 2 3; do k8s_cgroups $n; done); do
        [ ! -d "$name" ] || netlab_wait 5 find "$name" -depth -type d -delete
    done
}
