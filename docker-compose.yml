# A cluster in containers, on a network of its own.
#
#   docker compose up -d --wait                     five servers, two clients
#   docker compose --profile three up -d --wait     three servers, one client
#   docker compose --profile regions up -d --wait   three servers in each of two regions, one client
#
# SWIMNOMAD_RAFT_PROTOCOL=3 selects Raft protocol 3, which `operator autopilot health` needs.
#
# --wait returns when all agents are healthy. docker-compose 1.29 does not have it: leave it out, and
# `docker-compose ps` shows `Up (healthy)` for each.
#
# Take it down with the profile that it was started with. Which one is meant without --profile
# stands in .env. docs/how-to/containers.md shows how to look at it, break and repair it.

x-agent: &agent
  image: ${SWIMNOMAD_IMAGE:-swimnomad}
  pull_policy: never # s1, which every cluster has, builds or pulls the image for all

x-acls: &acls ./containers/open-acls.hcl:/etc/swimnomad/open-acls.hcl:ro

x-first: &first # elects itself; the leader takes in the others
  <<: *agent
  command: agent --config /etc/swimnomad --profile lan --server --raft-protocol ${SWIMNOMAD_RAFT_PROTOCOL:-2} --bootstrap-expect 1 --retry-join s2 --retry-join s3 --retry-interval 1s

x-server: &server
  <<: *agent
  command: agent --config /etc/swimnomad --profile lan --server --raft-protocol ${SWIMNOMAD_RAFT_PROTOCOL:-2} --retry-join s1 --retry-join s2 --retry-join s3 --retry-interval 1s

x-client: &client
  <<: *agent
  command: agent --config /etc/swimnomad --client --servers s1,s2,s3

services:
  s1:
    <<: *first
    build: .
    pull_policy: if_not_present
    profiles: [three, five, regions]
    hostname: s1
    ports: ["127.0.0.1:4651:4646"]
    volumes: ["s1:/var/lib/swimnomad", *acls]
  s2:
    <<: *server
    profiles: [three, five, regions]
    hostname: s2
    ports: ["127.0.0.1:4652:4646"]
    volumes: ["s2:/var/lib/swimnomad", *acls]
  s3:
    <<: *server
    profiles: [three, five, regions]
    hostname: s3
    ports: ["127.0.0.1:4653:4646"]
    volumes: ["s3:/var/lib/swimnomad", *acls]
  s4:
    <<: *server
    profiles: [five]
    hostname: s4
    ports: ["127.0.0.1:4654:4646"]
    volumes: ["s4:/var/lib/swimnomad", *acls]
  s5:
    <<: *server
    profiles: [five]
    hostname: s5
    ports: ["127.0.0.1:4655:4646"]
    volumes: ["s5:/var/lib/swimnomad", *acls]
  c1:
    <<: *client
    profiles: [three, five, regions]
    hostname: c1
    ports: ["127.0.0.1:4661:4646"]
    volumes: ["c1:/var/lib/swimnomad"]
  c2:
    <<: *client
    profiles: [five]
    hostname: c2
    ports: ["127.0.0.1:4662:4646"]
    volumes: ["c2:/var/lib/swimnomad"]

  # The second region: its servers share the gossip pool, and elect a leader of their own.
  e1:
    <<: *agent
    command: agent --config /etc/swimnomad --profile lan --region europe --server --raft-protocol ${SWIMNOMAD_RAFT_PROTOCOL:-2} --bootstrap-expect 1 --retry-join s1 --retry-join e2 --retry-interval 1s
    profiles: [regions]
    hostname: e1
    ports: ["127.0.0.1:4671:4646"]
    volumes: ["e1:/var/lib/swimnomad", *acls]
  e2: &european
    <<: *agent
    command: agent --config /etc/swimnomad --profile lan --region europe --server --raft-protocol ${SWIMNOMAD_RAFT_PROTOCOL:-2} --retry-join e1 --retry-join s1 --retry-interval 1s
    profiles: [regions]
    hostname: e2
    ports: ["127.0.0.1:4672:4646"]
    volumes: ["e2:/var/lib/swimnomad", *acls]
  e3:
    <<: *european
    hostname: e3
    ports: ["127.0.0.1:4673:4646"]
    volumes: ["e3:/var/lib/swimnomad", *acls]

  # Commands in the network of one agent, which alone may change it: ON=s2 docker compose run --rm faults nft …
  faults:
    <<: *agent
    profiles: [faults]
    network_mode: "service:${ON:-s1}"
    cap_add: [NET_ADMIN]
    user: root
    entrypoint: ["tini", "--"]
    command: ["ip", "address"]
    healthcheck: {disable: true}

volumes: {s1: , s2: , s3: , s4: , s5: , c1: , c2: , e1: , e2: , e3: }
