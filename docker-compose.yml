# Three brokers, ZooKeeper, two JobManagers, two TaskManagers, and the command line. See docs/guides/applications.md.
# Only for trying it on one machine: there is no encryption, and Kafka and Flink have no login.
# Ports are published to this machine only.
name: surecount

# A process can write only to its volumes and /tmp, and gain no privileges.
x-contained: &contained
  restart: unless-stopped
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  pids_limit: 2000

x-server: &server
  <<: *contained
  image: surecount:local
  pull_policy: never # kafka-1 builds it
  stop_grace_period: 30s # a broker that closes its logs cleanly needs no recovery

# Limits that protect the machine. flink-conf/config.yaml has the memory sizes that processes need.
x-limits:
  kafka: &kafka-limits { cpus: 2, mem_limit: 1536m }
  zookeeper: &zookeeper-limits { cpus: 1, mem_limit: 512m }
  jobmanager: &jobmanager-limits { cpus: 2, mem_limit: 1536m }
  taskmanager: &taskmanager-limits { cpus: 2, mem_limit: 4g }
  monitoring: &monitoring-limits { cpus: 1, mem_limit: 512m }
  serve: &serve-limits { cpus: 2, mem_limit: 3g }
  view: &view-limits { cpus: 1, mem_limit: 1g }

# Not more often, since every check starts a Python process. Docker only reports the result: it is --watch that ends a
# container whose server stays out of service, so that Docker restarts it.
x-check: &check
  interval: 15s
  timeout: 15s
  retries: 4
  start_period: 90s
  start_interval: 3s

x-kafka: &kafka
  SURECOUNT_CLUSTER_ID: c3VyZWNvdW50LWRvY2tlcg # not a secret
  # host:port:controller-port:published-port
  SURECOUNT_BROKERS: >-
    kafka-1:9092:9093:19092
    kafka-2:9092:9093:29092
    kafka-3:9092:9093:39092

# Added to flink-conf/config.yaml. The roles add addresses.
x-flink: &flink
  FLINK_PROPERTIES: |
    execution.checkpointing.dir: file:///state/checkpoints
    execution.checkpointing.savepoint-dir: file:///state/savepoints
    high-availability.type: zookeeper
    high-availability.zookeeper.quorum: zookeeper:2181
    high-availability.cluster-id: /surecount
    high-availability.storageDir: file:///state/high-availability
    taskmanager.numberOfTaskSlots: 2

# So no command needs --flink. Both JobManagers serve the REST API: the standby asks the leader.
x-client: &client
  <<: *flink
  SURECOUNT_FLINK: http://jobmanager-1:8081,http://jobmanager-2:8081

x-beside-the-jobs: &beside-the-jobs
  entrypoint: [/opt/surecount/deploy/entrypoint.sh, surecount]
  environment: *client
  working_dir: /pipelines

x-volumes:
  - &state state:/state # snapshots, the run ledger, the audit's state and the token
  - &pipelines ${PIPELINES:-./examples}:/pipelines:ro
  - &password password:/password:ro # PostgreSQL's

x-after-password: &after-password
  password: { condition: service_completed_successfully }

# `down` stops these last, so that Flink can commit a checkpoint that has just completed.
x-below-flink: &below-flink
  zookeeper: { condition: service_healthy }
  kafka-1: { condition: service_started }
  kafka-2: { condition: service_started }
  kafka-3: { condition: service_started }

services:
  kafka-1:
    <<: [*server, *kafka-limits]
    # For all services. If each one built the image, they would race for its tag.
    build:
      context: .
      args: # set by `docker compose --env-file deploy/images.env build`; the Dockerfile has defaults
        - MAVEN_IMAGE
        - JAVA_IMAGE
        - PYTHON_IMAGE
    hostname: kafka-1
    command: ["--watch=broker 1 kafka-1:9092", broker, "1"]
    environment: *kafka
    volumes: ["kafka-1:/var/lib/surecount"]
    ports: ["127.0.0.1:19092:19092"]
    healthcheck:
      <<: *check
      test: [CMD, /opt/surecount/deploy/entrypoint.sh, health, broker, "1", "kafka-1:9092"]

  kafka-2:
    <<: [*server, *kafka-limits]
    hostname: kafka-2
    command: ["--watch=broker 2 kafka-2:9092", broker, "2"]
    environment: *kafka
    volumes: ["kafka-2:/var/lib/surecount"]
    ports: ["127.0.0.1:29092:29092"]
    healthcheck:
      <<: *check
      test: [CMD, /opt/surecount/deploy/entrypoint.sh, health, broker, "2", "kafka-2:9092"]

  kafka-3:
    <<: [*server, *kafka-limits]
    hostname: kafka-3
    command: ["--watch=broker 3 kafka-3:9092", broker, "3"]
    environment: *kafka
    volumes: ["kafka-3:/var/lib/surecount"]
    ports: ["127.0.0.1:39092:39092"]
    healthcheck:
      <<: *check
      test: [CMD, /opt/surecount/deploy/entrypoint.sh, health, broker, "3", "kafka-3:9092"]

  # One server, to suit a laptop. While it is down, jobs stop; they continue when it is back. In production, use three.
  zookeeper:
    <<: [*server, *zookeeper-limits]
    hostname: zookeeper
    command: ["--watch=zookeeper zookeeper:2181", zookeeper, "zookeeper:2181"]
    volumes: ["zookeeper:/var/lib/surecount"]
    healthcheck:
      <<: *check
      test: [CMD, /opt/surecount/deploy/entrypoint.sh, health, zookeeper, "zookeeper:2181"]

  jobmanager-1:
    <<: [*server, *jobmanager-limits]
    hostname: jobmanager-1
    command: ["--watch=jobmanager http://jobmanager-1:8081", jobmanager, jobmanager-1]
    environment: *flink
    volumes: [*state, "jobmanager-1:/var/lib/surecount"]
    ports: ["127.0.0.1:8081:8081"]
    depends_on: *below-flink
    healthcheck:
      <<: *check
      test: [CMD, /opt/surecount/deploy/entrypoint.sh, health, jobmanager, "http://jobmanager-1:8081"]

  jobmanager-2:
    <<: [*server, *jobmanager-limits]
    hostname: jobmanager-2
    command: ["--watch=jobmanager http://jobmanager-2:8081", jobmanager, jobmanager-2]
    environment: *flink
    volumes: [*state, "jobmanager-2:/var/lib/surecount"]
    ports: ["127.0.0.1:8082:8081"]
    depends_on: *below-flink
    healthcheck:
      <<: *check
      test: [CMD, /opt/surecount/deploy/entrypoint.sh, health, jobmanager, "http://jobmanager-2:8081"]

  taskmanager-1:
    <<: [*server, *taskmanager-limits]
    hostname: taskmanager-1
    command:
      - --watch=taskmanager taskmanager-1 http://jobmanager-1:8081 http://jobmanager-2:8081
      - taskmanager
      - taskmanager-1
    environment: *flink
    volumes: [*state, "taskmanager-1:/var/lib/surecount"]
    depends_on: *below-flink
    healthcheck:
      <<: *check
      test:
        - CMD
        - /opt/surecount/deploy/entrypoint.sh
        - health
        - taskmanager
        - taskmanager-1
        - http://jobmanager-1:8081
        - http://jobmanager-2:8081

  taskmanager-2:
    <<: [*server, *taskmanager-limits]
    hostname: taskmanager-2
    command:
      - --watch=taskmanager taskmanager-2 http://jobmanager-1:8081 http://jobmanager-2:8081
      - taskmanager
      - taskmanager-2
    environment: *flink
    volumes: [*state, "taskmanager-2:/var/lib/surecount"]
    depends_on: *below-flink
    healthcheck:
      <<: *check
      test:
        - CMD
        - /opt/surecount/deploy/entrypoint.sh
        - health
        - taskmanager
        - taskmanager-2
        - http://jobmanager-1:8081
        - http://jobmanager-2:8081

  # Not started by `up`. Run it with: docker compose run --rm surecount deploy shop-compose.toml
  surecount:
    <<: *server
    restart: "no"
    cpus: 2
    mem_limit: 4g
    profiles: [commands]
    entrypoint: [/opt/surecount/deploy/entrypoint.sh, surecount]
    command: [--help]
    environment:
      <<: *client
      SURECOUNT_DIR: /state # so that `close` finds what the audit of `serve` has proven
    # Each command has a volume of its own, which --rm removes.
    volumes: [*state, /var/lib/surecount, *pipelines, *password]
    working_dir: /pipelines
    depends_on:
      <<: *after-password
      kafka-1: { condition: service_healthy }
      kafka-2: { condition: service_healthy }
      kafka-3: { condition: service_healthy }
      jobmanager-1: { condition: service_healthy }
      taskmanager-1: { condition: service_healthy }

  # With `docker compose --profile serve up`: the view with its page, the continuous audit and the monitor.
  # They wait for the topics, which `deploy` creates. The page's token: docker compose exec serve cat /state/view-token
  serve:
    <<: [*server, *serve-limits, *beside-the-jobs]
    hostname: serve
    profiles: [serve]
    init: true # reaps the children of a part that was killed
    entrypoint: [/opt/surecount/deploy/entrypoint.sh, "--watch=http http://serve:9464/livez", surecount]
    command:
      - serve
      - shop-compose.toml
      - --listen=serve:8080
      - --metrics=serve:9464
      - --state=/state/audit
    volumes: [*state, "serve:/var/lib/surecount", *pipelines, *password]
    ports: ["127.0.0.1:8080:8080"]
    depends_on: &after-postgres
      kafka-1: { condition: service_healthy }
      postgres: { condition: service_healthy }
    healthcheck:
      <<: *check
      test: [CMD, /opt/surecount/deploy/entrypoint.sh, health, http, "http://serve:9464/healthz", "http://serve:8080"]

  # With `docker compose --profile view up`: only the view, without its page.
  view:
    <<: [*server, *view-limits, *beside-the-jobs]
    hostname: view
    profiles: [view]
    command: [view, shop-compose.toml]
    volumes: [*state, "view:/var/lib/surecount", *pipelines, *password]
    depends_on: *after-postgres

  # Makes PostgreSQL's password at the first start, and ends. Two users of containers need the file, so it is their
  # volume that keeps it from others.
  password:
    <<: [*server, *monitoring-limits]
    restart: "no"
    profiles: [commands, serve, view, monitoring]
    entrypoint: [/usr/bin/env]
    command:
      - /bin/sh
      - -ec
      - test -s postgres || { head -c 24 /dev/urandom | base64 >new; chmod 644 new; mv new postgres; }
    volumes: ["password:/var/lib/surecount"]
    working_dir: /var/lib/surecount

  # From this machine: psql postgresql://surecount@localhost/surecount
  # Its password: docker compose exec postgres cat /password/postgres
  postgres:
    <<: [*contained, *view-limits]
    image: ${POSTGRES_IMAGE:-postgres:17}
    user: postgres
    profiles: [serve, view]
    environment:
      POSTGRES_USER: surecount
      POSTGRES_PASSWORD_FILE: /password/postgres
      POSTGRES_INITDB_ARGS: --auth=scram-sha-256 # also for clients in this container
    volumes: ["postgres:/var/lib/postgresql/data", "postgres-run:/run/postgresql", *password]
    depends_on: *after-password
    ports: ["127.0.0.1:5432:5432"]
    healthcheck:
      <<: *check
      test: [CMD, pg_isready, --username=surecount, --host=localhost]

  # With `docker compose --profile monitoring up`. docs/guides/monitoring.md describes the services from here on.
  # With AUDIT=1, it also reports the audit of `serve`, and its absence.
  monitor:
    <<: [*server, *monitoring-limits, *beside-the-jobs]
    hostname: monitor
    profiles: [monitoring]
    entrypoint: [/opt/surecount/deploy/entrypoint.sh, "--watch=http http://monitor:9464/livez", surecount]
    command: monitor shop-compose.toml --listen=monitor:9464 ${AUDIT:+--audit=/state/audit}
    volumes: [*state, "monitor:/var/lib/surecount", *pipelines, *password]
    depends_on: *after-password
    healthcheck:
      <<: *check
      test: [CMD, /opt/surecount/deploy/entrypoint.sh, health, http, "http://monitor:9464/healthz"]

  # Writes the pipeline's alert rules and dashboards for Prometheus and Grafana, and ends.
  rules:
    <<: [*server, *monitoring-limits]
    restart: "no"
    profiles: [monitoring]
    entrypoint: [/opt/surecount/deploy/entrypoint.sh, surecount]
    command: [monitor, shop-compose.toml, --write=/generated]
    volumes: ["generated:/generated", "rules:/var/lib/surecount", *pipelines]
    working_dir: /pipelines

  # The images' tags may move. `make images` pins them in deploy/images.env, too.
  prometheus:
    <<: [*contained, *monitoring-limits]
    image: ${PROMETHEUS_IMAGE:-prom/prometheus:v3.5.0}
    profiles: [monitoring]
    command:
      - --config.file=/monitoring/prometheus.yml
      - --storage.tsdb.path=/prometheus
      - --storage.tsdb.retention.size=1GB
      - --web.cors.origin=none
      - --web.external-url=http://localhost:9090
    volumes: ["./deploy/monitoring:/monitoring:ro", "generated:/generated:ro", "prometheus:/prometheus"]
    depends_on: &after-rules
      rules: { condition: service_completed_successfully }
    ports: ["127.0.0.1:9090:9090"]
    healthcheck:
      <<: *check
      test: [CMD, wget, -q, -O-, "http://localhost:9090/-/ready"]

  alertmanager:
    <<: [*contained, *monitoring-limits]
    image: ${ALERTMANAGER_IMAGE:-prom/alertmanager:v0.28.1}
    profiles: [monitoring]
    command:
      - --config.file=/monitoring/alertmanager.yml
      - --storage.path=/alertmanager
      - --cluster.listen-address=
      - --web.external-url=http://localhost:9091
    volumes: ["./deploy/monitoring:/monitoring:ro", "alertmanager:/alertmanager"]
    ports: ["127.0.0.1:9091:9093"] # 9093 may be a broker of `surecount up`
    healthcheck:
      <<: *check
      test: [CMD, wget, -q, -O-, "http://localhost:9093/-/ready"]

  grafana:
    <<: [*contained, *monitoring-limits]
    image: ${GRAFANA_IMAGE:-grafana/grafana:12.1.0}
    profiles: [monitoring]
    environment:
      GF_PATHS_PROVISIONING: /monitoring/grafana
      # Who reaches the port may look at the dashboards, without a login.
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_AUTH_ANONYMOUS_ORG_ROLE: Viewer
      GF_AUTH_BASIC_ENABLED: "false"
      GF_AUTH_DISABLE_LOGIN_FORM: "true"
      GF_ANALYTICS_REPORTING_ENABLED: "false"
      GF_ANALYTICS_CHECK_FOR_UPDATES: "false"
      GF_ANALYTICS_CHECK_FOR_PLUGIN_UPDATES: "false"
      GF_PLUGINS_PREINSTALL_DISABLED: "true"
    volumes: ["./deploy/monitoring:/monitoring:ro", "generated:/generated:ro", "grafana:/var/lib/grafana"]
    depends_on: *after-rules
    ports: ["127.0.0.1:3000:3000"]
    healthcheck:
      <<: *check
      test: [CMD, wget, -q, -O-, "http://localhost:3000/api/health"]

volumes:
  kafka-1:
  kafka-2:
  kafka-3:
  zookeeper:
  jobmanager-1:
  jobmanager-2:
  taskmanager-1:
  taskmanager-2:
  state:
  serve:
  view:
  postgres:
  postgres-run:
  password:
  monitor:
  rules:
  generated:
  prometheus:
  alertmanager:
  grafana:
