# A self-contained demo: three key servers and two branches on a simulated WAN. For real branches, use "quorate up" (servers.yaml).
#
#   h1 192.168.13.10 - gm1 10.48.0.21 --+            +-- ks1 10.48.0.11
#                                       +-- "wan" ---+-- ks2 10.48.0.12
#   h2 192.168.14.10 - gm2 10.48.0.22 --+            +-- ks3 10.48.0.13
#
# "docker compose up" builds the images, generates secrets in ./run and prints a curl command. See docs/install/containers.md.
x-script: &script
  image: ${QUORATE_IMAGES:-quorate}/ksd:${QUORATE_TAG:-latest}
  pull_policy: &pull ${QUORATE_PULL_POLICY:-never} # The default image names are local; never fetch them from a registry.
  user: "0"
  network_mode: none
  read_only: true
  cap_drop: [ALL]
  cap_add: [CHOWN, DAC_OVERRIDE, FOWNER]
  security_opt: ["no-new-privileges:true"]
  healthcheck: {disable: true}
  init: true
  tmpfs: [/tmp, /var/lib/quorate]
  environment:
    QUORATE_API: ${QUORATE_API:-127.0.0.1:8443}
    QUORATE_VOLUMES: /volumes
  volumes: [".:/demo:ro", "./run:/demo/run", "ks1:/volumes/ks1:ro", "ks2:/volumes/ks2:ro", "ks3:/volumes/ks3:ro"]

x-server: &server
  depends_on: &prepared {prepare: {condition: service_completed_successfully}}
  image: ${QUORATE_IMAGES:-quorate}/ksd:${QUORATE_TAG:-latest}
  pull_policy: *pull
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  # Locked memory without limit, so that no key reaches swap.
  ulimits:
    memlock: ${QUORATE_MEMLOCK:--1}
    core: 0
  stop_grace_period: 15s

x-member: &member
  depends_on: *prepared
  image: ${QUORATE_IMAGES:-quorate}/gm-agent:${QUORATE_TAG:-latest}
  pull_policy: *pull
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  cap_add: [NET_ADMIN, NET_RAW]
  security_opt: ["no-new-privileges:true"]
  devices: ["/dev/net/tun:/dev/net/tun"]
  tmpfs: ["/run/quorate:mode=0750"]
  sysctls: &forward
    net.ipv4.ip_forward: 1
    net.ipv4.conf.all.rp_filter: 0
    net.ipv4.conf.default.rp_filter: 0
  ulimits:
    memlock: ${QUORATE_MEMLOCK:--1}
    core: 0

x-host: &host
  image: ${QUORATE_IMAGES:-quorate}/host:${QUORATE_TAG:-latest}
  pull_policy: *pull
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  cap_add: [NET_ADMIN, NET_RAW]
  stop_grace_period: 1s
  init: true

# One service builds each image, so that parallel builds do not write the same tag. The other users of the image depend on that
# service; otherwise Compose 1.29 would try to pull the image first.
services:
  prepare:
    <<: *script
    build: {context: ../.., dockerfile: deploy/container/Dockerfile, target: ksd}
    entrypoint: [/demo/prepare]
  ks1:
    <<: *server
    volumes: ["ks1:/var/lib/quorate", "./run/ks1:/etc/quorate:ro", "./run/ks1:/run/secrets:ro"]
    networks: {wan: {ipv4_address: 10.48.0.11}}
    ports: ["${QUORATE_API:-127.0.0.1:8443}:8443"] # the REST API, for holders of a token
  ks2:
    <<: *server
    volumes: ["ks2:/var/lib/quorate", "./run/ks2:/etc/quorate:ro", "./run/ks2:/run/secrets:ro"]
    networks: {wan: {ipv4_address: 10.48.0.12}}
  ks3:
    <<: *server
    volumes: ["ks3:/var/lib/quorate", "./run/ks3:/etc/quorate:ro", "./run/ks3:/run/secrets:ro"]
    networks: {wan: {ipv4_address: 10.48.0.13}}
  ready:
    <<: *script
    depends_on: [ks1, ks2, ks3]
    entrypoint: [/demo/ready]

  gm1:
    <<: *member
    build: {context: ../.., dockerfile: deploy/container/Dockerfile, target: gm-agent}
    entrypoint: ["/branch", "10.48.0.21", "192.168.13.2", "192.168.14.0/24", "10.48.0.22"]
    volumes: ["./run/gm1:/etc/quorate:ro", "./run/gm1:/run/secrets:ro", "./branch:/branch:ro"]
    networks:
      wan: {ipv4_address: 10.48.0.21}
      lan1: {ipv4_address: 192.168.13.2}
  gm2:
    <<: *member
    depends_on: {<<: *prepared, gm1: {condition: service_started}}
    entrypoint: ["/branch", "10.48.0.22", "192.168.14.2", "192.168.13.0/24", "10.48.0.21"]
    volumes: ["./run/gm2:/etc/quorate:ro", "./run/gm2:/run/secrets:ro", "./branch:/branch:ro"]
    networks:
      wan: {ipv4_address: 10.48.0.22}
      lan2: {ipv4_address: 192.168.14.2}
  h1:
    <<: *host
    depends_on: {ready: {condition: service_completed_successfully}} # makes "up -d" wait for the cluster
    build: {context: ../.., dockerfile: deploy/container/Dockerfile, target: host}
    command: ["/bin/sh", "-c", "ip route replace 192.168.14.0/24 via 192.168.13.2 && exec sleep infinity"]
    networks: {lan1: {ipv4_address: 192.168.13.10}}
  h2:
    <<: *host
    depends_on: [h1]
    command: ["/bin/sh", "-c", "ip route replace 192.168.13.0/24 via 192.168.14.2 && exec sleep infinity"]
    networks: {lan2: {ipv4_address: 192.168.14.10}}

networks:
  wan: {ipam: {config: [{subnet: 10.48.0.0/24}]}}
  # No masquerading: Docker would do it to the ESP packets on "wan" too, as they carry the hosts' own addresses.
  lan1: {driver_opts: &lan {com.docker.network.bridge.enable_ip_masquerade: "false"}, ipam: {config: [{subnet: 192.168.13.0/24}]}}
  lan2: {driver_opts: *lan, ipam: {config: [{subnet: 192.168.14.0/24}]}}

volumes:
  ks1:
  ks2:
  ks3:
