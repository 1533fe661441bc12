# A server dies and no operator steps in. Is it still a member a minute later?
#
# With Nomad's own timings gossip needs half a minute and more to declare a server failed. Every ten
# seconds the leader looks for such members (Nomad calls that Autopilot). As long as a clear
# majority is alive it forces the failed ones out: `failed` becomes `left`, and Raft has one peer
# less. On real servers of Nomad 1.0.4 a killed one of three was failed after 38 to 57 s, and left 1
# to 6 s later.
#
# To see `failed` for longer, switch this off, or kill two of three: then no server is removed. Try
# `kill: [s2, s3]`.
#
# In the report: above s3's lane the two others pass from half a minute of suspect to a few seconds
# of failed, and then to left, without a step that does it.
#
# Topic: leaders and writes. Backends: all.
description: One of three servers is killed; the leader removes it from gossip and from Raft.
cluster:
  nodes: [s1, s2, s3]
  profile: nomad
  raft: true
  start: converged
  cleanup: true
steps:
  - after: leader
    timeout: 2m
    kill: s3
    id: crash
expect:
  - transitions: {of: s3, as: [alive, failed, left]}
    within: 2m
    of: crash
  - peers:
    within: bound
    of: crash
  - leader:
    within: 5s
    of: crash
  - false-positives: 0
    always: true
duration: 60s
