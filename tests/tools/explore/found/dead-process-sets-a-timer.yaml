# A simulated process set a timer while it was being killed, and so ran beside its successor.
# Run it with --seed 56499.
name: explore-recovery
cluster:
  nodes: 3
  profile: lan
  overrides:
    raft_protocol: 3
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
    raft_prevote_disabled: true
  raft: true
network: {latency: 5ms}
exact-timing: true
steps:
- {write: {rate: 4, for: 5s}}
- {await-raft: {}}
- {after: 200ms, write: {rate: 4, for: 1s}}
- {write: {rate: 4, for: 1s}}
- {await-raft: peers, id: event-2}
- {after: 28ms, kill: {target: node-1, for: 25s}}
- {restart: {target: of event-2, address-of: node-1}}
- {after: 300ms, kill: {target: node-3, for: 1ms}}
- {restart: {target: node-2, address-of: node-3}}
- {await-raft: {}, id: event-11}
- {after: 32ms, restart: {target: of event-11, address-of: node-1}}
- {await-raft: {}, id: event-15}
- {after: 3.024s, write: {rate: 4, for: 1s}}
expect:
- {invariants: {}, always: true}
