# Builds the portable agent's package as /quorate-gm-agent.deb. "deploy/container/quorate package" uses this file.
# It is separate from deploy/container/Dockerfile, because Docker without BuildKit builds every stage before its target.
ARG BASE=debian:trixie-slim

# The first six instructions match that file, so that Docker reuses its layers.
FROM ${BASE} AS build
COPY deploy/install-deps /src/deploy/install-deps
RUN /src/deploy/install-deps --compile
COPY deploy/lib/private_apt.sh /src/deploy/lib/private_apt.sh
COPY deploy/toolchain /src/deploy/toolchain
RUN /src/deploy/toolchain > /dev/null
COPY deploy/portable/sysroot /src/deploy/portable/sysroot
RUN /src/deploy/portable/sysroot /portable/debian12 && touch /portable/debian12/complete
COPY . /src
ARG OPTIMIZATION=-O2
RUN if [ "$OPTIMIZATION" = -O0 ]; then export DEB_BUILD_OPTIONS=noopt; fi && \
    /src/deploy/portable/build --deb-only --verbose --work /portable /out && mv /out/*.deb /quorate-gm-agent.deb
