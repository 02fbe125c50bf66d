# Three nodes on one PostgreSQL server. Tag the image from docs/install.md as `leasehold`.
# This file is validated with `docker-compose config`, but has not been run in Docker.
#
#   export TOKEN=$(openssl rand -hex 16) PASSWORD=$(openssl rand -hex 16)
#   docker compose up --wait
#   docker compose exec node1 leasehold cluster

x-node: &node
  image: leasehold
  command: [leasehold, serve]
  restart: unless-stopped
  depends_on:
    postgres: {condition: service_healthy}
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  # The image has no shell and no curl. The command takes the address and the token from the variables below.
  healthcheck:
    test: [CMD, leasehold, nodes]
    interval: 10s
    timeout: 5s
    start_period: 2m
  stop_grace_period: 40s
  environment:
    LEASEHOLD_STORE__KIND: "postgres"
    LEASEHOLD_STORE__POSTGRES__URL: "postgres://leasehold:${PASSWORD:?}@postgres:5432/leasehold"
    LEASEHOLD_HTTP__LISTEN: "0.0.0.0:7420"
    LEASEHOLD_HTTP__TOKEN: "${TOKEN:?}"
    LEASEHOLD_CLUSTER__LISTEN: "0.0.0.0:7421"

services:
  # The host's name is the node's label.
  node1:
    <<: *node
    hostname: node1
    ports: ["127.0.0.1:7431:7420"]
  node2:
    <<: *node
    hostname: node2
    ports: ["127.0.0.1:7432:7420"]
  node3:
    <<: *node
    hostname: node3
    ports: ["127.0.0.1:7433:7420"]
  postgres:
    image: postgres:17
    restart: unless-stopped
    environment:
      POSTGRES_USER: leasehold
      POSTGRES_PASSWORD: "${PASSWORD:?}"
    volumes: ["store:/var/lib/postgresql/data"]
    # Over TCP, because the temporary server that initialises the database listens only on a socket.
    healthcheck:
      test: [CMD, pg_isready, --host=127.0.0.1, --username=leasehold]
      interval: 5s
      start_period: 1m

volumes:
  store:
