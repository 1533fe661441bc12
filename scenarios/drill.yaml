# A crash, a pause and a partition, one after the other. Does the cluster notice each, and recover?
#
# This is meant for your own cluster of three or more nodes, whatever its product and timings:
#
#   swimnomad run drill --attach . --report out
#
# Each fault hits one random node, and ends as soon as all its peers have noticed it. The limits are
# computed from the cluster's settings; see `within: bound`. Only membership is checked; for Raft,
# run `leader-killed`.
#
# In the report: three lanes turn red in turn, each only briefly.
#
# Topic: crashes and restarts. Backends: all.
description: One node is killed, one paused and one partitioned; the cluster recovers each time.
steps:
  - {after: converged, kill: random, id: crash}
  - after: {status: {of: of crash, as: [failed, left]}}
    restart: of crash
    id: restart
  - {after: converged, pause: random, id: pause}
  - after: {status: {of: of pause, as: [failed, left]}}
    resume: of pause
    id: resume
  - {after: converged, partition: random, id: partition}
  - after: {status: {of: of partition, as: [failed, left], seen-by: not of partition}}
    heal: partition
    id: heal
expect:
  - {status: {of: of crash, as: [failed, left]}, within: bound, of: crash}
  - {converged: , within: bound, of: restart}
  - {status: {of: of pause, as: [failed, left]}, within: bound, of: pause}
  - {converged: , within: bound, of: resume}
  - status: {of: of partition, as: [failed, left], seen-by: not of partition}
    within: bound
    of: partition
  - {converged: , within: bound, of: heal}
