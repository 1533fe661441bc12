# The leader's disk is full. Are writes still possible?
#
# A leader must not acknowledge an entry that it cannot write to disk. Its followers alone could
# form a majority, but it could not even persist a vote. It therefore exits with an error, and the
# others elect a new leader. When space is available again, it is restarted and catches up from the
# new leader's log.
#
# The disk fills up while the cluster is idle, so nothing happens until the next write.
#
# In the report: the leader exits on the first write after the disk fills up. The leader lane then
# has a gap of 1 to 2 s until the next election.
#
# Topic: leaders and writes. Backends: sim.
description: The leader exits when its disk is full, and rejoins when space is available.
adapt: {waits: raft}
cluster:
  nodes: 3
  profile: local
  raft: true
  start: converged
steps:
  - after: leader
    disk: {target: leader, full: true}
    id: full
  - after: 5s
    write: {rate: 20, for: 30s}
    id: writes
  - after: 15s
    heal: full
  - restart: of full
    id: back
expect:
  - leader:
    within: 5s
    of: writes
  - leader:
    within: 20s
    of: back
  - linearizable:
  - no-lost-writes:
  - peers:
    within: bound
    of: back
  - false-positives: 0
    always: true
