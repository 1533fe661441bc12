# The cache with expiry, under a partition:
#   swimnomad run examples/cache/partition.yaml --allow-commands --seeds 1..200
cluster: {nodes: 5, app: "workload:correct"}
steps:
  - {at: 10s, partition: {side: [node-1, node-2], for: 60s}}
duration: 90s
