# A server dies and no operator steps in. Is it still a member a minute later?
#
# With Nomad's timings, gossip takes at least 30 s to mark a server failed. The leader checks for
# failed servers every 10 s (Nomad's Autopilot). As long as a clear majority is alive, it forces
# them to leave: `failed` becomes `left`, and the Raft peer is removed. On three real Nomad 1.0.4
# servers, a killed one was marked failed after 38 to 57 s, and left 1 to 6 s later.
#
# To keep the server `failed` for longer, disable cleanup or kill two of the three, in which case no
# server is removed. Try `kill: [s2, s3]`.
#
# In the report: s3 is suspect for about 30 s, failed for a few seconds, and then left, without a
# force-leave step.
#
# Topic: leaders and writes. Backends: all.
description: One of three servers is killed; the leader removes it from gossip and from Raft.
adapt: {}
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
