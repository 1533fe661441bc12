# Three of seven bootstrap voters never got the log, and a fourth lost its disk. They elected again.
# Run it with --seed 69812.
name: explore-recovery
cluster:
  nodes: 7
  profile: lan
  overrides:
    raft_protocol: 2
    cleanup_dead_servers: false
    raft_snapshot_interval: 1s
    raft_snapshot_threshold: 8
    raft_trailing_logs: 3
  raft: true
network: {latency: 5ms}
exact-timing: true
steps:
- {after: 17ms, start: {target: extra-1, server: true}}
- {kill: {target: [node-3, extra-1, node-4], for: 4s}}
- {after: 4s, kill: {target: node-1, for: 8s}}
- {kill: {target: node-2, for: 8s}}
- {kill: {target: node-5, for: 8s}}
- {kill: {target: node-7, for: 8s}}
- {after: 4s, await-raft: peers, id: event-10}
- {after: 21ms, kill: {target: [node-4, node-5, node-3], for: 4s}}
- {after: 4s, kill: {target: node-1, for: 8s}}
- {kill: {target: node-2, for: 8s}}
- {kill: {target: extra-1, for: 8s}}
- {restart: {target: node-7, data: empty}}
- {after: 28.3s, write: {rate: 4, for: 1s}}
expect:
- {invariants: {}, always: true}
