# Three nodes on one machine. docs/operating/deploying.md says how to start them.
name: tercet

x-node: &node
  build: .
  restart: unless-stopped
  # A node that is stopped finishes its requests and hands its leadership over.
  stop_grace_period: 60s
  read_only: true
  tmpfs: ["/tmp"]
  cap_drop: ["ALL"]
  ulimits:
    nofile: 65536
  environment:
    TERCET_PEERS: n1=http://n1:5984,n2=http://n2:5984,n3=http://n3:5984
    # Without a common region, each node acknowledges writes to multi-leader databases with its own disk alone.
    TERCET_REGION: main
    TERCET_ADMIN: ${TERCET_ADMIN:?write TERCET_ADMIN=NAME:PASSWORD into .env}
    TERCET_SECRET: ${TERCET_SECRET:?write TERCET_SECRET=32 or more random characters into .env}
  # Compose restarts no unhealthy container, so this probe can tell whether the node is ready.
  healthcheck:
    test: ["CMD", "node", "-e", "fetch('http://127.0.0.1:5984/readyz').then(({ ok }) => process.exit(ok ? 0 : 1))"]
    interval: 5s
    timeout: 5s
    start_period: 60s

# A node notes its host name in its data directory to recognise copies, so the name must outlive the container.
services:
  n1:
    <<: *node
    hostname: n1
    command: ["serve", "--node", "n1"]
    ports: ["127.0.0.1:5984:5984"]
    volumes: ["n1:/data"]
  n2:
    <<: *node
    hostname: n2
    command: ["serve", "--node", "n2"]
    ports: ["127.0.0.1:5985:5984"]
    volumes: ["n2:/data"]
  n3:
    <<: *node
    hostname: n3
    command: ["serve", "--node", "n3"]
    ports: ["127.0.0.1:5986:5984"]
    volumes: ["n3:/data"]

volumes:
  n1:
  n2:
  n3:
