# Three Consul servers and two clients, on a network with no route out and no published port.
#
#   docker compose up -d
#   swimnomad run drill --attach .

x-agent: &agent
  image: ${CONSUL_IMAGE:-hashicorp/consul:1.16}
  environment: {CHECKPOINT_DISABLE: "1"}
  command: >
    agent -data-dir=/consul/data -retry-interval=2s
    -retry-join=server-1 -retry-join=server-2 -retry-join=server-3

x-server: &server
  <<: *agent
  command: >
    agent -data-dir=/consul/data -retry-interval=2s -server -bootstrap-expect=3
    -retry-join=server-1 -retry-join=server-2 -retry-join=server-3

services:
  server-1: *server
  server-2: *server
  server-3: *server
  client-1: *agent
  client-2: *agent

networks:
  default: {internal: true}
