# A crash, a pause and a partition, one after the other. Does the cluster notice each, and recover?
#
# This is meant for your own cluster of three or more nodes, whatever its product and timings:
#
#   swimnomad run drill --attach . --report out
#
# The partition hits the Raft leader, if there is one, and the other faults a random node. Each ends
# as soon as all peers have noticed it. With `drill: true`, the next one waits for the recovery, and
# the result says what each cost. The limits follow the cluster's settings; see `within: bound`.
#
# In the report: three lanes turn red in turn, each only briefly.
#
# Topic: crashes and restarts. Backends: all.
description: One node is killed, one paused and one partitioned; the cluster recovers each time.
adapt: {}
drill: true
cluster: {start: converged}
steps:
  - {after: converged, kill: random, id: crash}
  - after: {status: {of: of crash, as: [failed, left]}}
    restart: of crash
    id: restart
  - {after: converged, pause: random, id: pause}
  - after: {status: {of: of pause, as: [failed, left]}}
    resume: of pause
    id: resume
  - {after: converged, partition: leader, id: partition}
  - after: {status: {of: of partition, as: [failed, left], seen-by: not of partition}}
    heal: partition
    id: heal
expect:
  - {status: {of: of crash, as: [failed, left]}, within: bound, of: crash}
  - {converged: true, within: bound, of: restart}
  - {status: {of: of pause, as: [failed, left]}, within: bound, of: pause}
  - {converged: true, within: bound, of: resume}
  - status: {of: of partition, as: [failed, left], seen-by: not of partition}
    within: bound
    of: partition
  - {converged: true, within: bound, of: heal}
