# The service `probe` prints expected.txt, here and under a container engine. IMAGE is the busybox of
# `project.rs`.
name: probes
x-web: &web
  image: ${IMAGE}
  command: [sh, -c, "mkdir /www; hostname >/www/index.html; exec httpd -f -p 8080 -h /www"]

services:
  app:
    <<: *web
    deploy: {replicas: 2}
  named:
    <<: *web
    hostname: n1
    container_name: n1
    networks: {default: {aliases: [store]}}
  keys:
    image: ${IMAGE}
    command: [sh, -c, "mkdir -p /certs/db; echo made >/certs/db/key; chmod 777 /common"]
    volumes: ["./certs:/certs", "common:/common"]
  retried:
    image: ${IMAGE}
    command: [sh, -c, "echo start >>/common/starts; [ $$(wc -l </common/starts) = 3 ] && exec sleep 1000"]
    deploy: {restart_policy: {condition: on-failure, max_attempts: 5}}
    volumes: ["common:/common"]
  root:
    image: ${IMAGE}
    command: [sh, -c, "sh /probe.sh root >/common/part 2>&1; mv /common/part /common/root; exec sleep 1000"]
    cap_add: [IPC_LOCK]
    security_opt: ["no-new-privileges:true"]
    sysctls: {net.core.somaxconn: 1024}
    volumes: ["common:/common", "./probe.sh:/probe.sh:ro"]
  probe:
    image: ${IMAGE}
    command: [sh, /probe.sh, user]
    hostname: prober
    user: app
    group_add: ["77"]
    read_only: true
    tmpfs: ["/scratch:mode=1777"]
    extra_hosts: ["old-db:192.0.2.9"]
    environment: {WORD: base, BRACES: "{{ x }}"}
    volumes: ["./certs/db:/keys", "common:/common", "./probe.sh:/probe.sh:ro"]
    depends_on:
      keys: {condition: service_completed_successfully}
      app: {condition: service_started}
      named: {condition: service_started}

volumes:
  common:
