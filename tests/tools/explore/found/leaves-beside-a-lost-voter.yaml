# A leader removed leaving servers, and itself, until the quorum needed a lost voter.
# Run it with --seed 30612.
name: explore-recovery
cluster:
  nodes: 5
  profile: lan
  overrides:
    raft_protocol: 2
    cleanup_dead_servers: true
    raft_snapshot_interval: 1s
    raft_snapshot_threshold: 8
    raft_trailing_logs: 3
  raft: true
network: {latency: 5ms}
exact-timing: true
steps:
- {await-raft: {}}
- {after: 300ms, restart: {target: node-5, address: new}}
- {after: 300ms, leave: node-3, background: true}
- {after: 1.02s, leave: node-4, background: true}
- {after: 300ms, leave: node-1, background: true}
- {after: 29s, recover: {}}
expect:
- {invariants: {}, always: true}
