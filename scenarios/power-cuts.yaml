# Power fails, again and again, in the middle of writes. Does a server lose what it acknowledged?
#
# Data that has been written but not yet synced (fsync) is lost in a power failure, so a server
# syncs every vote and entry before it responds. Skipping the sync would be faster, but the server
# could forget its vote, vote twice in one term, and so elect two leaders.
#
# Here a random server, possibly the leader, loses power every 4 s and restarts 2 s later. Try
# `slow: 50ms` together with `crash: lose`, so that there are always unsynced writes.
#
# In the report: a new leader is elected whenever the old one loses power. Most servers restart
# before they are marked failed, so their lanes turn yellow but rarely red.
#
# Topic: leaders and writes. Backends: sim.
description: Servers lose power in turn during writes; no acknowledged write is lost.
adapt: {waits: raft}
cluster:
  nodes: 5
  profile: local
  raft: true
  start: converged
steps:
  - after: leader
    disk: {target: '*', crash: lose}
  - write: {rate: 30, for: 60s}
  - churn: {every: 4s, down: 2s, for: 56s, how: kill}
  - after: 70s
    heal:
    id: calm
expect:
  - leader:
    within: 20s
    of: calm
  - linearizable:
  - no-lost-writes:
  - invariants:
    always: true
  - peers:
    within: bound
    of: calm
  - converged:
    within: bound
    of: calm
