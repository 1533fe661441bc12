# A history recorded on real Nomad is replayed. When is the crash detected, and how does it end?
#
# The recording is of three Nomad 1.0.4 servers with dead server cleanup disabled. One of them was
# forced to leave while alive, and refuted immediately; was killed, and marked failed 44 s later;
# was forced to leave twice, and marked left; restarted with its data; and finally left gracefully.
# The steps use the recorded times. The other two servers must see exactly the recorded states, in
# order. (Nomad also shows `leaving` for a second at the end, which counts as alive here.)
#
# Try `cleanup: true`: the leader then removes the dead server long before the operator does.
#
# In the report: s3's lane shows the recorded sequence: suspect, failed, left, alive, left. The
# first step is not visible, because s3 refutes it immediately.
#
# Topic: crashes and restarts. Backends: all.
description: Force-leave of a live and a dead server, a rejoin and a leave, as recorded from Nomad.
adapt:
  min-nodes: 3
  max-nodes: 3
  because: it repeats a recording
cluster:
  nodes: [s1, s2, s3]
  profile: nomad
  raft: true
  cleanup: false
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
  # Raft follows: the peer is removed, added again when it rejoins, and removed when it leaves.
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
