# An entry with a member's old address was declared dead, and `false-death` took it for the member.
# Run it with --seed 67919.
name: explore-recovery
cluster:
  nodes: 6
  profile: lan
  overrides:
    raft_protocol: 2
    cleanup_dead_servers: true
    dead_node_reclaim_time: 1s
    push_pull_interval: 5s
    graceful_timeout: 25s
    migrate_raft_ids: true
    remove_unknown_peers: true
    server_stabilization_time: 2s
    raft_snapshot_interval: 1s
    raft_snapshot_threshold: 8
    raft_trailing_logs: 3
  raft: true
network: {latency: 5ms}
exact-timing: true
steps:
- {await-raft: {}}
- {after: 1.2s, restart: {target: node-2, address: new}}
- {after: 3s, restart: {target: node-6, data: empty, address: new}}
- {restart: {target: node-1, address: new}}
- {after: 3s, restart: {target: node-5, address: new}}
- {after: 3s, restart: {target: node-3, address: new}}
- {after: 1s, restart: {target: node-4, address: new}}
- {after: 80s, write: {rate: 1, for: 1s}}
expect:
- {invariants: {}, always: true}
