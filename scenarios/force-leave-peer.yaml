# Two of five servers die and are forced out. Do the Raft peers follow?
#
# Raft and gossip each keep a list of servers. A failed server stays in both, because it might come
# back, and it still counts towards the quorum: with two of five servers dead, the cluster cannot
# survive another failure. `force-leave` marks it `left` in gossip, and the leader then removes it
# from Raft. For years the two lists could diverge in Nomad: servers that gossip had reaped kept
# their vote (nomad#1026, nomad#1925).
#
# With `cleanup: true`, Nomad's default, the leader does this automatically within 10 s of the
# server being marked failed. See cleanup.yaml.
#
# In the report: lanes 4 and 5 go from suspect to failed, and to left at the force-leave step. If
# one of them was the leader, a new one is elected long before gossip marks it failed.
#
# Topic: leaders and writes. Backends: all.
description: Two of five servers crash and are forced to leave; three Raft peers remain.
adapt:
  min-nodes: 5
  because: a quorum must survive two crashes
cluster:
  nodes: 5
  profile: local
  raft: true
  start: converged
steps:
  - after: leader
    kill: [node-4, node-5]
    id: crash
  - after: {status: {of: of crash, as: failed}}
    force-leave: of crash
    id: forced
expect:
  - leader:
    within: 10s
    of: crash
  - status: {of: [node-4, node-5], as: left}
    within: 60s
    of: forced
  # A server that has left is no longer a Raft peer.
  - peers:
    within: bound
    of: forced
  - false-positives: 0
    always: true
