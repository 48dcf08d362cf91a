# The harness, for Kubernetes and other containers; docs/reference/nightly.md has the privileges that it needs.
# Build it from the root of the repository:
#   docker build -f deploy/harness.Dockerfile -t breakwater-harness .
FROM rust:1.100-bookworm AS build
# bindgen, which reads RocksDB's header, needs libclang.
RUN apt-get update \
    && apt-get install --yes --no-install-recommends clang libclang-dev \
    && rm -rf /var/lib/apt/lists/*
WORKDIR /src
COPY . .
# Targets and registry stay outside of the image, in caches of the builder.
RUN --mount=type=cache,target=/src/target \
    --mount=type=cache,target=/usr/local/cargo/registry \
    cargo build --locked --release --package harness --bin breakwater \
    && cp target/release/breakwater /usr/local/bin/breakwater
# This one is a program of the workspace, not a system to test.
RUN cp -rL harness/examples /examples

FROM debian:bookworm-slim
# Python runs the clients of `breakwater init`, and skopeo fetches the images of nodes by their names.
RUN apt-get update \
    && apt-get install --yes --no-install-recommends ca-certificates python3 skopeo \
    && rm -rf /var/lib/apt/lists/*
COPY --from=build /usr/local/bin/breakwater /usr/local/bin/breakwater
COPY --from=build /examples /usr/share/doc/breakwater/harness/examples
WORKDIR /data
ENTRYPOINT ["breakwater"]
