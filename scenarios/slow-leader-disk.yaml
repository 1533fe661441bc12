# The leader's disk hangs for a minute. Does Consul fail over?
#
# No. hashicorp/raft sends heartbeats apart from its writes, so the followers see a healthy leader,
# which cannot commit anything. No write succeeds until the disk returns, and `raft_multiplier`
# makes no difference. Alert on write latency, and stop the leader to force an election.
#
# Try `full: true` in place of `frozen: true`: a leader whose write fails does step down. Without
# the product, the nodes are swimnomad's own servers, whose heartbeats wait for the disk.
#
# In the report: the leader lane has no gap, while all client requests time out.
#
# Topic: leaders and writes. Backends: sim.
description: The disk of Consul's leader is frozen for a minute during writes.
adapt: {}
cluster: {product: consul, nodes: 3, raft: true}
steps:
  - {after: leader, write: {rate: 2, for: 100s}}
  - {after: 20s, disk: {target: leader, frozen: true, for: 1m}}
expect: [linearizable, no-lost-writes, {leader: }]
