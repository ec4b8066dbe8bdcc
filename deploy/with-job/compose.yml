# One container that counts, against your own Kafka. Copy this folder, and see docs/guides/one-process.md.
# Ports are published to this machine only.
services:
  meter:
    build: .
    command:
      - --watch=http http://localhost:9464/livez # Docker itself does not restart an unhealthy container
      - surecount
      - serve
      - /pipelines/meter.toml
      - --with-job
      - --data=/state/data
      - --listen=0.0.0.0:8080
      - --metrics=0.0.0.0:9464
    environment:
      KAFKA: ${KAFKA:?set KAFKA to HOST:PORT of your brokers}
      SURECOUNT_ROLE_DIR: /state/client
    working_dir: /state # for the view's database and token, and for Flink's logs
    volumes: ["state:/state"]
    ports: ["127.0.0.1:8080:8080", "127.0.0.1:9464:9464"]
    restart: unless-stopped
    stop_grace_period: 60s # the job stops with a savepoint
    init: true # reaps the children of a process that was killed
    mem_limit: 4g
    read_only: true
    tmpfs: [/tmp]
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    pids_limit: 2000
    healthcheck:
      test: [CMD, /opt/surecount/deploy/entrypoint.sh, health, http, "http://localhost:9464/healthz", "http://localhost:8080"]
      interval: 30s
      timeout: 15s
      start_period: 180s

volumes:
  state:
