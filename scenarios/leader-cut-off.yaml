# The leader and one follower are partitioned from three servers. Is a write lost?
#
# The three are a majority: they hear from no leader, and elect one. The old leader goes on until it
# notices that most do not answer; that takes half a second, and then it knows of no leader, too.
# Clients that ask these two get the error "No cluster leader": a minority must refuse, or the two
# sides would diverge. Entries that the old leader accepted in its last moments never reached a
# majority. After the heal they are dropped, and the two servers catch up. These writes were never
# acknowledged.
#
# Watch `no-lost-writes`: writes that were refused, or whose outcome is unknown, are from that time.
# Try `side: [leader, random 2]`: then the old leader is on the side of the majority, and stays.
#
# In the report: the old leader steps down half a second after the cut, and the majority elects one
# a second later. Only then do the first suspicions begin.
#
# Topic: leaders and writes. Backends: all.
description: A minority with the leader is cut off during writes; the majority elects anew.
cluster:
  nodes: 5
  profile: local
  raft: true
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
