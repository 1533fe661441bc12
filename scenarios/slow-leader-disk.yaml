# The leader's disk stalls for 2 s. Which raft_multiplier prevents elections, and at what cost?
#
# 5, Consul's default, is the smallest: the leader's lease is then 2.5 s. The cost is about 14 s
# without a leader when one really dies, against 3 s with a multiplier of 1. To see both:
#
#   swimnomad sweep slow-leader-disk --set cluster.overrides.raft_multiplier=1,3,4,5,10
#
# This is the worst case, a stall that also holds up heartbeats. When only fsync was delayed, real
# Consul 1.7.3 kept its leader even with a multiplier of 1, and writes only waited.
#
# In the report: the leader lane has no gap at the stalls, and a long one after the kill.
#
# Topic: leaders and writes. Backends: sim.
description: The disk of Consul's leader stalls for 2 s three times, and then the leader dies.
cluster: {product: consul, nodes: 3, raft: true, overrides: {raft_multiplier: 5}}
steps:
  - {after: leader, write: {for: 100s}}
  - repeat:
      times: 3
      every: 20s
      steps:
        - {after: leader, disk: {target: leader, slow: 2s}, id: stall}
        - {after: 2s, heal: stall}
  - {after: leader, kill: leader, id: crash}
expect:
  - {leader: , within: 40s, of: crash}
  - no-lost-writes
