# A history recorded on real Nomad is replayed. When is the crash detected, and how does it end?
#
# Three servers of Nomad 1.0.4, with the clean-up of dead servers switched off, were recorded while
# things happened to one of them: an operator forced it out while it was alive, which it refuted at
# once; it was killed, and failed 44 s later; it was forced out, twice, and was left; it came back
# with its data; and it left by itself. The steps have the times of the recording. The two others
# must see the recorded states, in this order, and nothing else. (Nomad also shows `leaving` for a
# second at the end. Here that counts as alive.)
#
# Try `cleanup: true`: then the leader forces out the dead server long before the operator does.
#
# In the report: above s3's lane the recorded order: suspect, failed, left, alive, left. The first
# step leaves no trace, because s3 refutes it at once.
#
# Topic: crashes and restarts. Backends: all.
description: Force-leave of a living and of a dead server, return and leave, as recorded from Nomad.
cluster:
  nodes: [s1, s2, s3]
  profile: nomad
  raft: true
  start: converged
steps:
  - after: leader
    timeout: 2m
    force-leave: {target: s3, by: s1}
    id: begin
  - after: 6.14s
    kill: s3
    id: crash
  - after: 64.86s
    force-leave: {target: s3, by: s1}
    id: forced
  - after: 16s
    force-leave: {target: s3, by: s1}
  - restart: {target: s3, data: same}
    id: back
  - after: 25.88s
    leave: s3
    id: farewell
expect:
  - transitions: {of: s3, as: [alive, failed, left, alive, left], seen-by: [s1, s2]}
    of: begin
  - detected:
    within: 64s
    of: crash
  # Raft follows: without the dead one, with the one that came back, without the one that left.
  - peers:
    within: bound
    of: forced
  - peers:
    within: bound
    of: back
  - peers:
    within: bound
    of: farewell
  - leader:
    within: 10s
    of: farewell
  - false-positives: 0
    always: true
