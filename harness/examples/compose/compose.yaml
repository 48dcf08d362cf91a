# Redis, and a test template that moves money between two accounts.
services:
  redis:
    image: redis:7
    command: redis-server --protected-mode no --appendonly yes --appendfsync always
    healthcheck:
      test: redis-cli ping | grep PONG
      interval: 1s

  load:
    image: redis:7
    entrypoint: [/opt/antithesis/test/v1/bank/helper_wait]
    volumes:
      - ./bank:/opt/antithesis/test/v1/bank:ro
    depends_on:
      redis: {condition: service_healthy}
    labels:
      com.antithesis.exclude_from_faults: kill,pause,stop
