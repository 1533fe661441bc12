# The leader and one follower are partitioned from three servers. Is a write lost?
#
# The three form a majority, so they elect a new leader when the heartbeats stop. The old leader
# steps down after half a second, when it notices that it has lost its quorum. Clients of the two
# minority servers then get "No cluster leader": a minority must reject requests, or the two sides
# would diverge. The last entries that the old leader accepted never reached a majority and were
# never acknowledged. When the partition ends, they are discarded and the two servers catch up.
#
# Watch `no-lost-writes`: the failed and indeterminate writes come from this period. Try `side:
# [leader, random 2]`, which puts the leader in the majority, where it keeps its role.
#
# In the report: the old leader steps down half a second into the partition, and the majority elects
# a new one a second later. The first suspicions start only after that.
#
# Topic: leaders and writes. Backends: all.
description: The leader is partitioned into a minority during writes; the majority elects a new one.
adapt:
  min-nodes: 5
  because: the two that are partitioned must be a minority
  waits: raft
cluster:
  nodes: 5
  profile: local
  raft: true
  start: converged
steps:
  - after: leader
    write: {rate: 20, for: 35s}
  - after: 5s
    partition: {side: [leader, random 1]}
    id: cut
  - after: 20s
    heal: cut
    id: mended
expect:
  - leader: {seen-by: not of cut}
    within: 5s
    of: cut
  - leader: {seen-by: of cut, none: true}
    within: 5s
    of: cut
  - leader:
    within: 10s
    of: mended
  - linearizable:
  - no-lost-writes:
  - peers:
    within: bound
    of: mended
  - converged:
    within: bound
    of: mended
  - false-positives: 0
    always: true
