# Two images from one source: "ksd" (key server with ksctl) and "gm-agent" (member); "host" is the machine behind a member in
# compose.yaml. Build from the repository's top:
#   docker build -f deploy/container/Dockerfile --target ksd -t quorate/ksd .
#   docker build -f deploy/container/Dockerfile --target gm-agent -t quorate/gm-agent .
# BASE must be a Debian 13 image, because the package names below are those of that release.
ARG BASE=debian:trixie-slim

FROM ${BASE} AS build
COPY deploy/install-deps /src/deploy/install-deps
RUN /src/deploy/install-deps --compile
COPY deploy/lib/private_apt.sh /src/deploy/lib/private_apt.sh
COPY deploy/toolchain /src/deploy/toolchain
RUN /src/deploy/toolchain > /dev/null
ENV PATH=/src/build/toolchain/bin:$PATH
COPY . /src
ARG OPTIMIZATION=-O2
RUN cmake -S /src -B /build -G Ninja -DCMAKE_BUILD_TYPE=Release -DCMAKE_C_FLAGS_RELEASE="$OPTIMIZATION -DNDEBUG" \
        -DQUORATE_TESTS=OFF -DQUORATE_SHARED_RAFT=ON && \
    cmake --build /build --target ksd ksctl gm-agent && \
    strip /build/bin/ksd /build/bin/ksctl /build/bin/gm-agent

FROM ${BASE} AS ksd
# The shared libraries are those that the packages depend on. ksd works with one upstream version of libraft only.
# The scripts in deploy/container use this jq, so that the host needs none.
RUN apt-get update -qq && \
    DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends ca-certificates curl jq openssl \
        libcap-ng0 libcap2-bin libconfig11 libcsv3 libcurl4t64 \
        libjansson4 liblmdb0 libmicrohttpd12t64 'libraft0=0.22.1-*' libseccomp2 libssl3t64 libuv1t64 zlib1g > /dev/null && \
    rm -rf /var/lib/apt/lists/* /var/cache/apt/* && \
    groupadd -r -g 848 quorate && useradd -r -u 848 -g 848 -d /nonexistent -s /usr/sbin/nologin quorate && \
    install -d -o quorate -g quorate -m 0700 /var/lib/quorate /join && install -d /etc/quorate
COPY --from=build /build/bin/ksd /usr/sbin/
COPY --from=build /build/bin/ksctl /usr/bin/
COPY deploy/quorate-timer /usr/sbin/
COPY deploy/debian/copyright /usr/share/doc/quorate/
# On the host's network, binding UDP 848 requires a capability, which a non-root user only gets from a file. This is a copy, because
# such a file cannot be executed in a container that drops all capabilities. ksd drops the capability after binding.
RUN install -D /usr/sbin/ksd /usr/libexec/quorate/ksd && setcap cap_net_bind_service=ep /usr/libexec/quorate/ksd && \
    chmod 0755 /usr/sbin/quorate-timer && \
    find / -xdev -type f -perm /6000 -exec chmod ug-s {} +
USER quorate
VOLUME /var/lib/quorate
EXPOSE 848/udp 8443/tcp 8481/tcp 8482/tcp
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=5s --timeout=4s --start-period=60s --retries=3 CMD ["ksctl", "show", "readyz"]
ENTRYPOINT ["ksd"]
CMD ["-c", "/etc/quorate/ksd.conf"]

FROM ${BASE} AS gm-agent
# root, with the two capabilities that compose.yaml leaves it: what changes routes and opens raw sockets cannot be less, as
# Docker hands no capabilities to other users. The agent gives up all others by itself.
RUN apt-get update -qq && \
    DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends iproute2 libcap-ng0 libconfig11 \
        libjansson4 libmnl0 libnftnl11 libseccomp2 libssl3t64 libuv1t64 > /dev/null && \
    rm -rf /var/lib/apt/lists/* /var/cache/apt/* && \
    install -d /etc/quorate /run/quorate
COPY --from=build /build/bin/gm-agent /usr/sbin/
COPY deploy/debian/copyright /usr/share/doc/quorate/
EXPOSE 848/udp
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=5s --timeout=4s --start-period=60s --retries=3 \
    CMD gm-agent show crypto gdoi | grep -q 'Registration status *: Registered$'
ENTRYPOINT ["gm-agent"]
CMD ["-c", "/etc/quorate/gm-agent.conf"]

FROM ${BASE} AS host
RUN apt-get update -qq && \
    DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends iproute2 iputils-ping > /dev/null && \
    rm -rf /var/lib/apt/lists/* /var/cache/apt/*
