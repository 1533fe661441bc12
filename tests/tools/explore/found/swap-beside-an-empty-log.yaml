# After a swap, node-2 kept asking for the vote of node-1 at its former address.
# Run it with --seed 30508.
name: explore-recovery
cluster:
  nodes: 3
  profile: lan
  overrides: {raft_protocol: 3, cleanup_dead_servers: true}
  raft: true
network: {latency: 5ms}
exact-timing: true
steps:
- {after: 2s, kill: {target: node-1, for: 4s}}
- {write: {rate: 4, for: 4s}}
- {after: 4s, kill: {target: node-2, for: 8s}}
- {restart: {target: node-3, data: empty-log}}
- {after: 4s, write: {rate: 4, for: 1s}}
- {write: {rate: 4, for: 1s}}
- {await-raft: peers, id: event-7}
- {after: 7ms, kill: {target: node-2, for: 6s}}
- {restart: {target: of event-7, address-of: node-2}}
- {after: 1s, leave: node-1, background: true}
- {after: 1.3s, recover: {}}
expect:
- {invariants: {}, always: true}
