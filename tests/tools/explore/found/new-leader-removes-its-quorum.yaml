# A new leader removed leaving servers, and counted on a voter that never answered it.
# Run it with --seed 30864.
name: explore-recovery
cluster:
  nodes: 4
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
- {write: {rate: 4, for: 5s}}
- {after: 2s, write: {rate: 4, for: 1s}}
- {write: {rate: 4, for: 1.3s}}
- {after: 300ms, await-raft: peers, id: event-4}
- {after: 22ms, restart: {target: of event-4, address: new}}
- {after: 327ms, leave: node-1, background: true}
- {after: 300ms, leave: node-2, background: true}
- {after: 300ms, recover: {}}
expect:
- {invariants: {}, always: true}
