# One node of the store. Build it from the root of the repository:
#   docker build -f deploy/Dockerfile -t breakwater .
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
    cargo build --locked --release --package server \
    && cp target/release/server /usr/local/bin/breakwater-server

FROM debian:bookworm-slim
RUN useradd --system --uid 10001 --home-dir /var/lib/breakwater --create-home breakwater
COPY --from=build /usr/local/bin/breakwater-server /usr/local/bin/breakwater-server
USER breakwater
WORKDIR /var/lib/breakwater
VOLUME /var/lib/breakwater
# Clients and peers; HTTP.
EXPOSE 7001 9001
ENTRYPOINT ["/usr/local/bin/breakwater-server"]
# A published port cannot reach the container's loopback address. This default has no access control:
# publish its ports on 127.0.0.1 only.
CMD ["serve", "--mode", "single", "--data", "/var/lib/breakwater/data", "--listen", "0.0.0.0:7001", "--advertise", "127.0.0.1:7001", "--http", "0.0.0.0:9001", "--insecure-bind"]
