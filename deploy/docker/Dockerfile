# syntax=docker/dockerfile:1
# An image with only kvnode and its tools: no shell, no package manager, no root. Build it from the repository root:
#   docker build -f deploy/docker/Dockerfile -t kv .
# scripts/check-dist runs the same steps without Docker and lists the image's files.
# scripts/check-image builds the final stage with Podman and runs the nodes of compose.yaml.

FROM swift:6.3-bookworm AS build
RUN apt-get update \
    && apt-get install -y --no-install-recommends libzstd-dev libxxhash-dev libyaml-dev libcrypt-dev libssl-dev liblua5.1-0-dev lua-bitop-dev binutils python3 ca-certificates \
    && rm -rf /var/lib/apt/lists/*
WORKDIR /src
COPY . .
# The image records this commit, because .git is not copied: --build-arg KV_COMMIT=$(git rev-parse HEAD)
ARG KV_COMMIT
RUN scripts/dist --image-root /image

FROM scratch
COPY --from=build /image /
USER 65532:65532
VOLUME /data
# Redis protocol · HTTP: API, health, metrics · gRPC · other nodes
EXPOSE 6400 6420 8080 9080 7400
ENV PATH=/usr/bin
HEALTHCHECK --interval=5s --timeout=3s --start-period=30s --retries=3 \
    CMD ["/usr/bin/kvnode", "--config", "/etc/kv/kvnode.yaml", "--probe", "livez"]
# On SIGTERM, the node hands over leadership, finishes pending requests and exits.
STOPSIGNAL SIGTERM
ENTRYPOINT ["/usr/bin/kvnode", "--config", "/etc/kv/kvnode.yaml"]
