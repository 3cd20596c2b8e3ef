# Key servers for production, on one Docker host or on three. "quorate up" installs this file as
# /etc/quorate-docker/compose.yaml and writes its variables to .env, where COMPOSE_PROFILES selects the servers of this host.
# Put local changes in compose.override.yaml in that directory.
x-server: &server
  image: ${QUORATE_IMAGE:?run deploy/container/quorate up}
  # Members are identified by source address, and Docker's port publishing does not always preserve it for UDP.
  network_mode: host
  entrypoint: [/usr/libexec/quorate/ksd]
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  # With no-new-privileges, Docker 20.10 would withhold this capability from a non-root user. ksd sets that flag itself, and the
  # image contains no setuid programs.
  cap_add: [NET_BIND_SERVICE]
  ulimits:
    memlock: ${QUORATE_MEMLOCK:--1} # keeps keys out of swap
    core: 0
  stop_grace_period: 15s
  logging: {driver: local} # rotates at 100 MB in total

x-environment: &environment
  KSD_NODE_LISTEN: 0.0.0.0
  KSD_NODE_BACKUP_KEY_FILE: /etc/quorate/backup.key
  KSD_CLUSTER_LISTEN: 0.0.0.0
  KSD_CLUSTER_PEERS: ${QUORATE_PEERS}
  KSD_CLUSTER_BOOTSTRAP_SECRET_FILE: /etc/quorate/bootstrap.secret
  KSD_CLUSTER_TOKEN_FILE: /etc/quorate/join.token
  KSD_API_LISTEN: 0.0.0.0
  KSCTL_SERVER: /var/lib/quorate/ksd.sock

services:
  ks1:
    <<: *server
    container_name: quorate-ks1
    profiles: [ks1]
    volumes: ["ks1:/var/lib/quorate", "./ks1:/etc/quorate:ro", "./timers:/var/lib/quorate-timers:ro"]
    environment:
      <<: *environment
      KSD_NODE_NAME: ks1
      KSD_NODE_ADVERTISE: ${KS1_ADVERTISE}
      KSD_NODE_PORT: ${KS1_PORT}
      KSD_CLUSTER_ADVERTISE: ${KS1_CLUSTER_HOST}
      KSD_CLUSTER_PORT: ${KS1_CLUSTER_PORT}
      KSD_CLUSTER_PRIORITY: 100
      KSD_API_PORT: ${KS1_API_PORT}
  ks2:
    <<: *server
    container_name: quorate-ks2
    profiles: [ks2]
    volumes: ["ks2:/var/lib/quorate", "./ks2:/etc/quorate:ro", "./timers:/var/lib/quorate-timers:ro"]
    environment:
      <<: *environment
      KSD_NODE_NAME: ks2
      KSD_NODE_ADVERTISE: ${KS2_ADVERTISE}
      KSD_NODE_PORT: ${KS2_PORT}
      KSD_CLUSTER_ADVERTISE: ${KS2_CLUSTER_HOST}
      KSD_CLUSTER_PORT: ${KS2_CLUSTER_PORT}
      KSD_CLUSTER_PRIORITY: 90
      KSD_API_PORT: ${KS2_API_PORT}
  ks3:
    <<: *server
    container_name: quorate-ks3
    profiles: [ks3]
    volumes: ["ks3:/var/lib/quorate", "./ks3:/etc/quorate:ro", "./timers:/var/lib/quorate-timers:ro"]
    environment:
      <<: *environment
      KSD_NODE_NAME: ks3
      KSD_NODE_ADVERTISE: ${KS3_ADVERTISE}
      KSD_NODE_PORT: ${KS3_PORT}
      KSD_CLUSTER_ADVERTISE: ${KS3_CLUSTER_HOST}
      KSD_CLUSTER_PORT: ${KS3_CLUSTER_PORT}
      KSD_CLUSTER_PRIORITY: 80
      KSD_API_PORT: ${KS3_API_PORT}

volumes:
  ks1:
  ks2:
  ks3:
