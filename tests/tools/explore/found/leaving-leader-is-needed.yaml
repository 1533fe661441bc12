# A leaving server won an election, and removed itself although a voter was gone.
# Run it with --seed 45172.
name: explore-recovery
cluster:
  nodes: 3
  profile: lan
  overrides:
    raft_protocol: 3
    cleanup_dead_servers: true
    raft_snapshot_interval: 1s
    raft_snapshot_threshold: 8
    raft_trailing_logs: 3
  raft: true
network: {latency: 5ms}
exact-timing: true
steps:
- {after: 12ms, await-raft: {}, id: event-1}
- {after: 342ms, replace: {target: node-3, how: kill}}
- {leave: node-1, background: true}
- {after: 4s, recover: {}}
expect:
- {invariants: {}, always: true}
