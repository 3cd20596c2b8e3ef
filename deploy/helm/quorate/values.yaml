# Required: the "ksd" image built from deploy/container/Dockerfile, with its tag.
image: ""
imagePullSecrets: []

# Required: one entry for each of the 3 or 5 key servers. Each gets its own LoadBalancer Service.
#   - advertise: ks1.example.net   # the address or DNS name of that Service, as branches reach it
#     loadBalancerIP: 192.0.2.11   # optional
#     annotations: {}              # optional, for the load balancer implementation
servers: []
loadBalancerSourceRanges: []

# An existing Secret with bootstrap.secret, backup.key and POD_NAME.key for each pod. Default: the release name.
# The chart does not generate it, because a regenerated node key would make the stored data unreadable.
secretName: ""

# Additional node settings, for example KSD_CLUSTER_ELECTION_MS: "1000". See ksd.conf(5).
env: {}

storage:
  size: 2Gi
  className: ""

resources:
  requests: {cpu: 100m, memory: 256Mi}

# No two key servers are scheduled on nodes with the same value of this label.
topologyKey: kubernetes.io/hostname
nodeSelector: {}
tolerations: []
