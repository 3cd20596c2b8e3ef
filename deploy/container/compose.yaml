# A self-contained demo: three key servers and two branches on a simulated WAN. For real branches, use "quorate up" (servers.yaml).
#
#   h1 192.168.13.10 - gm1 10.48.0.21 --+            +-- ks1 10.48.0.11
#                                       +-- "wan" ---+-- ks2 10.48.0.12
#   h2 192.168.14.10 - gm2 10.48.0.22 --+            +-- ks3 10.48.0.13
#
# Run deploy/container/prepare first. The services start in any order. deploy/container/replace replaces a lost key server.
x-server: &server
  image: ${QUORATE_IMAGES:-quorate}/ksd:${QUORATE_TAG:-latest}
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
  image: ${QUORATE_IMAGES:-quorate}/gm-agent:${QUORATE_TAG:-latest}
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  cap_add: [NET_ADMIN, NET_RAW]
  security_opt: ["no-new-privileges:true"]
  devices: ["/dev/net/tun:/dev/net/tun"]
  tmpfs: ["/run/quorate:mode=0750"]
  secrets: [psk]
  sysctls: &forward
    net.ipv4.ip_forward: 1
    net.ipv4.conf.all.rp_filter: 0
    net.ipv4.conf.default.rp_filter: 0
  ulimits:
    memlock: ${QUORATE_MEMLOCK:--1}
    core: 0

x-host: &host
  image: ${QUORATE_IMAGES:-quorate}/host:${QUORATE_TAG:-latest}
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  cap_add: [NET_ADMIN, NET_RAW]
  stop_grace_period: 1s
  init: true

services:
  ks1:
    <<: *server
    volumes: ["ks1:/var/lib/quorate", "./run/ks1.conf:/etc/quorate/ksd.conf:ro"]
    secrets: [{source: ks1_key, target: node_key}, psk]
    networks: {wan: {ipv4_address: 10.48.0.11}}
    ports: ["${QUORATE_API:-127.0.0.1:8443}:8443"] # the REST API, for holders of a token
  ks2:
    <<: *server
    volumes: ["ks2:/var/lib/quorate", "./run/ks2.conf:/etc/quorate/ksd.conf:ro"]
    secrets: [{source: ks2_key, target: node_key}, psk]
    networks: {wan: {ipv4_address: 10.48.0.12}}
  ks3:
    <<: *server
    volumes: ["ks3:/var/lib/quorate", "./run/ks3.conf:/etc/quorate/ksd.conf:ro"]
    secrets: [{source: ks3_key, target: node_key}, psk]
    networks: {wan: {ipv4_address: 10.48.0.13}}

  gm1:
    <<: *member
    entrypoint: ["/branch", "10.48.0.21", "192.168.13.2", "192.168.14.0/24", "10.48.0.22"]
    volumes: ["./run/gm1.conf:/etc/quorate/gm-agent.conf:ro", "./branch:/branch:ro"]
    networks:
      wan: {ipv4_address: 10.48.0.21}
      lan1: {ipv4_address: 192.168.13.2}
  gm2:
    <<: *member
    entrypoint: ["/branch", "10.48.0.22", "192.168.14.2", "192.168.13.0/24", "10.48.0.21"]
    volumes: ["./run/gm2.conf:/etc/quorate/gm-agent.conf:ro", "./branch:/branch:ro"]
    networks:
      wan: {ipv4_address: 10.48.0.22}
      lan2: {ipv4_address: 192.168.14.2}
  h1:
    <<: *host
    command: ["/bin/sh", "-c", "ip route replace 192.168.14.0/24 via 192.168.13.2 && exec sleep infinity"]
    networks: {lan1: {ipv4_address: 192.168.13.10}}
  h2:
    <<: *host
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

secrets:
  psk: {file: ./run/psk}
  ks1_key: {file: ./run/ks1.key}
  ks2_key: {file: ./run/ks2.key}
  ks3_key: {file: ./run/ks3.key}
