# docker build -t raft-namesrv .
# Works with and without BuildKit. BINARY_FROM selects the stage that provides the binary: `build` compiles this directory;
# `prebuilt` uses the file `raft-namesrv` in the build context (only with BuildKit, which skips unused stages). Put LICENSE and
# THIRD-PARTY-NOTICES beside it, or the image lacks them.
ARG BINARY_FROM=build

FROM rust:1.100.1-slim-bookworm AS build
WORKDIR /src
COPY scripts/image-build.sh scripts/install-build-deps.sh scripts/
ARG SKIP_MEMORY_CHECK
# A context from Windows may lack the executable bit.
RUN sh scripts/image-build.sh check
RUN bash scripts/install-build-deps.sh build
COPY . .
# For --version, since the context has no .git.
ARG SOURCE_COMMIT
RUN sh scripts/image-build.sh compile && install -D --strip target/release/raft-namesrv /out/raft-namesrv
COPY LICENSE THIRD-PARTY-NOTICES /out/doc/

# The legacy builder runs this stage too, so it must succeed without the file.
FROM debian:bookworm-slim AS prebuilt
COPY . /context/
RUN if [ -f /context/raft-namesrv ]; then install -D /context/raft-namesrv /out/raft-namesrv; fi \
 && mkdir -p /out/doc && find /context -maxdepth 1 \( -name LICENSE -o -name THIRD-PARTY-NOTICES \) -exec cp {} /out/doc \;

FROM ${BINARY_FROM} AS binary

FROM debian:bookworm-slim
# A new volume inherits the owner of the directory that it is mounted on.
RUN groupadd --system --gid 9876 raft-namesrv \
 && useradd --system --uid 9876 --gid raft-namesrv --no-create-home --shell /usr/sbin/nologin raft-namesrv \
 && install -d -o raft-namesrv -g raft-namesrv -m 0750 /var/lib/raft-namesrv /etc/raft-namesrv
COPY --from=binary /out/raft-namesrv /usr/local/bin/raft-namesrv
COPY --from=binary /out/doc /usr/share/doc/raft-namesrv
# Compose files for Java's image run `sh mqnamesrv` or `nameserver`. They get a working directory with the script, in which the default
# data directory is the volume. The scripts are written here, because a prebuilt context has only the binary.
# A pod's `command` bypasses the entry point, so the script is in / too. A WORKDIR would move the data of `serve`.
# Compose works in /tmp for the sake of `exec`. Unless files are mounted there, a node's relative paths start at /.
# The last link tells a node that it runs in this image (src/node/data_directory/image.rs).
RUN printf '%s\n' '#!/bin/sh' 'exec bash -c '\''exec -a mqnamesrv raft-namesrv "$@"'\'' mqnamesrv "$@"' >/usr/local/bin/mqnamesrv \
 && printf '%s\n' '#!/bin/bash' \
      'if [ "$1" = nameserver ]; then set -- mqnamesrv "${@:2}"; fi' \
      'case ${1##*/} in sh | bash | mqnamesrv) cd /opt/raft-namesrv && exec "$@" ;; esac' \
      'if [ "$1 $PWD" = "serve /tmp" ] && ! grep -q " /tmp[ /]" /proc/self/mounts; then cd /; fi' \
      'exec raft-namesrv "$@"' >/usr/local/bin/entrypoint \
 && chmod 755 /usr/local/bin/mqnamesrv /usr/local/bin/entrypoint \
 && mkdir -p /opt/raft-namesrv /usr/local/share \
 && ln -s /usr/local/bin/mqnamesrv /usr/local/bin /opt/raft-namesrv/ \
 && ln -s /usr/local/bin/mqnamesrv / \
 && ln -s /var/lib/raft-namesrv /opt/raft-namesrv/data \
 && ln -s /var/lib/raft-namesrv /usr/local/share/raft-namesrv-volume
USER raft-namesrv
VOLUME /var/lib/raft-namesrv
# RocketMQ, peers, HTTP. The last is on loopback until RAFT_NAMESRV_HTTP_LISTEN=0.0.0.0:10076.
EXPOSE 9876 9976 10076
HEALTHCHECK --interval=5s --timeout=3s --start-period=30s --retries=3 CMD ["raft-namesrv", "probe"]
ENTRYPOINT ["entrypoint"]
# The link leads to the volume, but yields to a directory in the settings.
CMD ["serve", "--data", "/usr/local/share/raft-namesrv-volume"]
