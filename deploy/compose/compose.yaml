# Three nodes and a worker on one machine; see docs/guide/kubernetes.md#compose.
#
#   sh create-secrets.sh
#   docker compose up -d
name: millrace

x-container: &container
  image: ${MILLRACE_IMAGE:-localhost/millrace:0.0.0-dev}
  user: "65532:65532"
  read_only: true
  tmpfs: ["/tmp:mode=1777"]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  # The process gives itself at most two minutes to hand over and stop.
  stop_grace_period: 150s

# With this, commands in "docker compose exec" need no connection flags.
x-admin: &admin
  configs: [{source: admin-profile, target: /etc/millrace/profiles/admin.json}]
  environment: {MILLRACE_CONFIG_DIR: /etc/millrace, MILLRACE_PROFILE: admin}

# No node is ready without a majority, so none depends on another.
x-node: &node
  <<: [*container, *admin]
  restart: unless-stopped
  # The flags that all nodes share. Each one's command adds its listener for clients on the host.
  entrypoint:
    - millrace
    - server
    - --verbose
    - --data=/data
    - --seeds=node1:9190,node2:9190,node3:9190
    - --node-secret-file=/run/secrets/node-secret
    - --node-listen=0.0.0.0:9190
    - --listen=sasl_ssl://0.0.0.0:9093
    - --tls-cert=/run/secrets/node.crt
    - --tls-key=/run/secrets/node.key
    - --authorize
    - --first-user=admin
    - --first-user-password-file=/run/secrets/admin-password
    - --registry-listen=0.0.0.0:8081
    - --admin-listen=0.0.0.0:9644
    - --admin-insecure # metrics and health need no login; the console does
    - --admin-tls-cert=/run/secrets/node.crt
    - --admin-tls-key=/run/secrets/node.key
  secrets: [node-secret, admin-password, node.crt, node.key, ca.crt]
  healthcheck:
    test: [CMD, millrace, ready, "https://localhost:9644", --tls-ca=/run/secrets/ca.crt]
    interval: 5s
    timeout: 10s
    start_period: 5m

# A step that waits for the nodes, and can be repeated.
x-setup: &setup
  <<: [*container, *admin]
  restart: "on-failure:5"
  secrets: [admin-password, workers-password, ca.crt]

services:
  node1:
    <<: *node
    command: ["--node-advertise=node1:9190", "--listen=sasl_ssl://0.0.0.0:9094?name=host&advertise=localhost:19091"]
    ports: ["127.0.0.1:19091:9094", "127.0.0.1:9644:9644", "127.0.0.1:8081:8081"]
    volumes: ["node1:/data"]
  node2:
    <<: *node
    command: ["--node-advertise=node2:9190", "--listen=sasl_ssl://0.0.0.0:9094?name=host&advertise=localhost:19092"]
    ports: ["127.0.0.1:19092:9094"]
    volumes: ["node2:/data"]
  node3:
    <<: *node
    command: ["--node-advertise=node3:9190", "--listen=sasl_ssl://0.0.0.0:9094?name=host&advertise=localhost:19093"]
    ports: ["127.0.0.1:19093:9094"]
    volumes: ["node3:/data"]

  # The worker has a user of its own, which can use all topics but cannot administer the cluster.
  worker-user:
    <<: *setup
    command: [user, password, workers, --create, --new-password-file=/run/secrets/workers-password, --timeout=10m]
  worker-acl:
    <<: *setup
    command: [acl, create, "--allow=User:workers", --operation=all, "--topic=*", "--group=*", "--transactional-id=*", --timeout=10m]

  worker:
    <<: *container
    restart: unless-stopped
    mem_limit: 1g # the pipelines keep state in a third of it
    depends_on:
      worker-user: {condition: service_completed_successfully}
      worker-acl: {condition: service_completed_successfully}
    command:
      - run
      - /etc/millrace/pipelines
      - --watch
      - --verbose
      - --profile=worker
      - --data=/data
      - --worker=worker
      - --admin-listen=0.0.0.0:9640
      - --admin-advertise=https://localhost:9640
      - --admin-insecure
      - --admin-login-file=/run/secrets/console-token
      - --admin-tls-cert=/run/secrets/worker.crt
      - --admin-tls-key=/run/secrets/worker.key
    environment: {MILLRACE_CONFIG_DIR: /etc/millrace, MILLRACE_PROFILE: worker}
    configs: [{source: worker-profile, target: /etc/millrace/profiles/worker.json}]
    secrets: [workers-password, console-token, worker.crt, worker.key, ca.crt]
    ports: ["127.0.0.1:9640:9640"]
    volumes: ["worker:/data", "./pipelines:/etc/millrace/pipelines:ro"]
    healthcheck:
      # The file holds the worker's CA too.
      test: [CMD, millrace, ready, "https://localhost:9640", --tls-ca=/run/secrets/worker.crt]
      interval: 5s
      timeout: 10s
      start_period: 1m

volumes: {node1: {}, node2: {}, node3: {}, worker: {}}

configs:
  admin-profile: {file: profiles/admin.json}
  worker-profile: {file: profiles/worker.json}

secrets:
  node-secret: {file: secrets/node-secret}
  admin-password: {file: secrets/admin-password}
  workers-password: {file: secrets/workers-password}
  console-token: {file: secrets/console-token}
  ca.crt: {file: secrets/nodes/ca.pem}
  node.crt: {file: secrets/nodes/server.pem}
  node.key: {file: secrets/nodes/server.key}
  worker.crt: {file: secrets/worker/server.pem}
  worker.key: {file: secrets/worker/server.key}
