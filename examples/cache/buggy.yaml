# The cache without expiry. It passes until a fault makes a member miss an invalidation:
#   swimnomad explore examples/cache/buggy.yaml --allow-commands
cluster: {nodes: 5, app: "workload:buggy"}
duration: 30s
