# A swimnomad cluster in containers. docs/how-to/containers.md walks through it.
#
#   docker compose up -d --wait                     five servers, two clients
#   docker compose --profile three up -d --wait     three servers, one client
#   docker compose --profile regions up -d --wait   three servers in each of two regions, one client
#   docker compose up -d --wait --scale server=10 --scale client=20      more servers and clients
#
# .env sets the default profile. Pass the same --profile to every command, including `down`.
#
# A killed server stays `failed` until `force-leave`. Real Nomad removes it within seconds; for that
# behaviour, and Nomad's timings, set SWIMNOMAD_DEFAULTS=nomad before the first start.

x-base: &base
  image: ${SWIMNOMAD_IMAGE:-swimnomad}
  profiles: [three, five, regions]
  entrypoint: [tini, --, compose-entrypoint, swimnomad]
  # Passes once a server votes and its peers know it, or a client has registered.
  healthcheck:
    test: [CMD, python3, -IS, /usr/local/bin/compose-ready]
    interval: 5s
    timeout: 1m # On a busy machine, the check itself can take many seconds.
    start_period: 3m

x-agent: &agent
  <<: *base
  pull_policy: never # s1, which is in every profile, builds or pulls the image.

x-settings: &settings ./containers/compose.hcl:/etc/swimnomad/compose.hcl:ro
x-defaults: &defaults ./containers/defaults/${SWIMNOMAD_DEFAULTS:-compose}.hcl:/etc/swimnomad/defaults.hcl:ro
x-acls: &acls ./containers/open-acls.hcl:/etc/swimnomad/open-acls.hcl:ro

# Raft protocol 3 identifies servers by ID, so they keep their data and votes at new addresses.
x-server: &server
  <<: *agent
  command: agent --config /etc/swimnomad --server --raft-protocol ${SWIMNOMAD_RAFT_PROTOCOL:-3} --retry-interval 1s
  # An alias resolves to all running containers that have it. Servers rejoin through `seeds`.
  networks: &global {default: {aliases: [seeds, global-servers]}}

x-european: &european
  <<: *server
  command: agent --config /etc/swimnomad --server --raft-protocol ${SWIMNOMAD_RAFT_PROTOCOL:-3} --retry-interval 1s --region europe
  networks: {default: {aliases: [seeds]}}
  profiles: [regions]

x-client: &client
  <<: *agent
  command: agent --config /etc/swimnomad --client --servers global-servers

services:
  # Bootstraps the region with the first two servers that it meets. The leader adds the others.
  # Only one server of a region bootstraps, because their number varies, and too low a
  # `bootstrap_expect` on several can elect two leaders. It first asks whether a cluster exists.
  s1:
    <<: *base
    build: .
    networks: *global
    command: agent --config /etc/swimnomad --server --raft-protocol ${SWIMNOMAD_RAFT_PROTOCOL:-3} --retry-interval 1s --bootstrap-expect 3
    hostname: s1
    ports: ["127.0.0.1:${SWIMNOMAD_PORT_PREFIX:-46}51:4646"]
    volumes: ["s1:/var/lib/swimnomad", *settings, *defaults, *acls]
  s2:
    <<: *server
    hostname: s2
    ports: ["127.0.0.1:${SWIMNOMAD_PORT_PREFIX:-46}52:4646"]
    volumes: ["s2:/var/lib/swimnomad", *settings, *defaults, *acls]
  s3:
    <<: *server
    hostname: s3
    ports: ["127.0.0.1:${SWIMNOMAD_PORT_PREFIX:-46}53:4646"]
    volumes: ["s3:/var/lib/swimnomad", *settings, *defaults, *acls]
  s4:
    <<: *server
    profiles: [five]
    hostname: s4
    ports: ["127.0.0.1:${SWIMNOMAD_PORT_PREFIX:-46}54:4646"]
    volumes: ["s4:/var/lib/swimnomad", *settings, *defaults, *acls]
  s5:
    <<: *server
    profiles: [five]
    hostname: s5
    ports: ["127.0.0.1:${SWIMNOMAD_PORT_PREFIX:-46}55:4646"]
    volumes: ["s5:/var/lib/swimnomad", *settings, *defaults, *acls]
  c1:
    <<: *client
    hostname: c1
    ports: ["127.0.0.1:${SWIMNOMAD_PORT_PREFIX:-46}61:4646"]
    volumes: ["c1:/var/lib/swimnomad", *settings]
  c2:
    <<: *client
    profiles: [five]
    hostname: c2
    ports: ["127.0.0.1:${SWIMNOMAD_PORT_PREFIX:-46}62:4646"]
    volumes: ["c2:/var/lib/swimnomad", *settings]

  # The second region. Its servers share the gossip pool, and elect their own leader.
  e1:
    <<: *european
    command: agent --config /etc/swimnomad --server --raft-protocol ${SWIMNOMAD_RAFT_PROTOCOL:-3} --retry-interval 1s --region europe --bootstrap-expect 3
    hostname: e1
    ports: ["127.0.0.1:${SWIMNOMAD_PORT_PREFIX:-46}71:4646"]
    volumes: ["e1:/var/lib/swimnomad", *settings, *defaults, *acls]
  e2:
    <<: *european
    hostname: e2
    ports: ["127.0.0.1:${SWIMNOMAD_PORT_PREFIX:-46}72:4646"]
    volumes: ["e2:/var/lib/swimnomad", *settings, *defaults, *acls]
  e3:
    <<: *european
    hostname: e3
    ports: ["127.0.0.1:${SWIMNOMAD_PORT_PREFIX:-46}73:4646"]
    volumes: ["e3:/var/lib/swimnomad", *settings, *defaults, *acls]

  # Replicas for --scale: server-1, server-2, … and client-1, client-2, …. Each has a directory in
  # its service's volume, and a port that the engine picks. With `deploy.replicas: 0` in place of
  # `scale`, `up --wait` fails on Compose 5.3 (docker/compose#13899).
  server:
    <<: *agent
    # A replica gives up its vote when it stops, because the next `up` may not start it. That needs
    # a quorum, so it stops before the servers that it depends on.
    command: agent --config /etc/swimnomad --server --raft-protocol ${SWIMNOMAD_RAFT_PROTOCOL:-3} --retry-interval 1s --leave-on-terminate
    stop_grace_period: 30s
    depends_on: [s1, s2, s3]
    scale: ${SWIMNOMAD_EXTRA_SERVERS:-0}
    environment: {REPLICA_OF: server}
    ports: ["127.0.0.1::4646"]
    volumes: ["servers:/var/lib/swimnomad", *settings, *defaults, *acls]
  client:
    <<: *client
    scale: ${SWIMNOMAD_EXTRA_CLIENTS:-0}
    environment: {REPLICA_OF: client}
    ports: ["127.0.0.1::4646"]
    volumes: ["clients:/var/lib/swimnomad", *settings]

  # Runs a command in an agent's network namespace, with permission to change it:
  #   ON=s2 docker compose run --rm faults nft list ruleset
  faults:
    <<: *agent
    profiles: [faults]
    network_mode: "service:${ON:-s1}"
    cap_add: [NET_ADMIN]
    user: root
    entrypoint: ["tini", "--"]
    command: ["ip", "address"]
    healthcheck: {disable: true}

volumes: {s1: , s2: , s3: , s4: , s5: , c1: , c2: , e1: , e2: , e3: , servers: , clients: }
