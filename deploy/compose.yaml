# Three nodes on one machine, for a look:
#   docker compose -f deploy/compose.yaml up --build
#   docker compose -f deploy/compose.yaml --profile observe up --build    with Prometheus and Grafana
#
# The nodes trust their private network (--insecure-bind), and only this machine can reach the
# published ports. For anything more, give them certificates and tokens; see `breakwater-server config`.
name: breakwater

x-node: &node
  image: breakwater
  pull_policy: never
  restart: unless-stopped
  stop_grace_period: 5s
  networks: [cluster]

services:
  node1:
    <<: *node
    # Only one service builds the image; several builds of one tag can collide.
    pull_policy: build
    build:
      context: ..
      dockerfile: deploy/Dockerfile
    command:
      - serve
      - --config=/etc/breakwater/node.toml
      - --node=1
      - --advertise=127.0.0.1:7001
      - --set=http.advertise=127.0.0.1:9001
    configs: [{ source: node, target: /etc/breakwater/node.toml }]
    volumes: [data1:/var/lib/breakwater]
    ports: ["127.0.0.1:7001:7001", "127.0.0.1:9001:9001"]
  node2:
    <<: *node
    depends_on: [node1]
    command:
      - serve
      - --config=/etc/breakwater/node.toml
      - --node=2
      - --advertise=127.0.0.1:7002
      - --set=http.advertise=127.0.0.1:9002
    configs: [{ source: node, target: /etc/breakwater/node.toml }]
    volumes: [data2:/var/lib/breakwater]
    ports: ["127.0.0.1:7002:7001", "127.0.0.1:9002:9001"]
  node3:
    <<: *node
    depends_on: [node1]
    command:
      - serve
      - --config=/etc/breakwater/node.toml
      - --node=3
      - --advertise=127.0.0.1:7003
      - --set=http.advertise=127.0.0.1:9003
    configs: [{ source: node, target: /etc/breakwater/node.toml }]
    volumes: [data3:/var/lib/breakwater]
    ports: ["127.0.0.1:7003:7001", "127.0.0.1:9003:9001"]

  prometheus:
    image: prom/prometheus:v3.5.0
    profiles: [observe]
    volumes:
      - ./prometheus/prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ./prometheus/alerts.yml:/etc/prometheus/alerts.yml:ro
    ports: ["127.0.0.1:9090:9090"]
    networks: [cluster]
  grafana:
    image: grafana/grafana:12.1.0
    profiles: [observe]
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_AUTH_ANONYMOUS_ORG_ROLE: Viewer
    volumes:
      - ./grafana/datasource.yml:/etc/grafana/provisioning/datasources/breakwater.yml:ro
      - ./grafana/dashboards.yml:/etc/grafana/provisioning/dashboards/breakwater.yml:ro
      - ./grafana/breakwater.json:/etc/grafana/dashboards/breakwater.json:ro
    ports: ["127.0.0.1:3000:3000"]
    networks: [cluster]

configs:
  node:
    file: ./node.toml

networks:
  cluster:

volumes:
  data1:
  data2:
  data3:
