# The leader dies, twice, while clients write. Is a write lost?
#
# Every write goes through the region's leader, and is committed once a majority has it on disk. The
# leader sends ten heartbeats a second. After a second or two without one, a follower starts an
# election, which takes one round trip, so there is a new leader long before gossip marks the old
# one failed. Some client writes fail and some are indeterminate, but no acknowledged write is lost,
# because only a server that has all of them can win an election.
#
# Watch the number of failed and indeterminate writes in `no-lost-writes`. Try `nodes: 4`: four
# servers tolerate no more failures than three.
#
# In the report: two short gaps in the leader lane, each ending long before the killed node's lane
# turns red.
#
# Topic: leaders and writes. Backends: all.
description: Two successive leaders are killed during writes, and both restart.
adapt: {waits: raft}
cluster:
  nodes: 5
  profile: local
  raft: true
  start: converged
steps:
  - after: leader
    write: {rate: 20, for: 40s}
  - after: 5s
    kill: leader
    id: first
  - after: 10s
    restart: of first
  - after: 10s
    kill: leader
    id: second
  - after: 10s
    restart: of second
    id: back
expect:
  - leader:
    within: 5s
    of: first
  - leader:
    within: 5s
    of: second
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
