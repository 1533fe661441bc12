# Four replicas of dskit-node, on a network with no route out and no published port.
#
#   CGO_ENABLED=0 go build -o dskit-node .
#   docker compose up -d
#   swimnomad run drill --attach .

services:
  ingester:
    image: ${DSKIT_IMAGE:-dskit-node}
    build: .
    deploy: {replicas: 4}
    # Without rejoin-interval, a long partition never heals.
    command: -memberlist.join=dns+ingester:7946 -memberlist.rejoin-interval=30s

networks:
  default: {internal: true}
