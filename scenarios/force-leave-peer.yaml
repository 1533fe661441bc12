# Two of five servers die and are forced out. Do the Raft peers follow?
#
# Raft and gossip each have a list of servers. One that failed stays in both, since it might return;
# but it counts for the quorum: of five servers with two dead ones, no third may fail. `force-leave`
# makes it `left` in gossip, and the leader then takes it out of Raft. For years the two lists could
# drift apart in Nomad: servers that gossip had forgotten kept their vote (nomad#1026, nomad#1925).
#
# With `cleanup: true`, Nomad's default, the leader does all of this by itself, within ten seconds
# after gossip has declared the server failed. See cleanup.yaml.
#
# In the report: lanes 4 and 5 turn from suspect to failed, and to left with the step. Where one of
# them led, the leader's lane has another one long before gossip declares it failed.
#
# Topic: leaders and writes. Backends: all.
description: Two of five servers die and are declared left; three remain, also in Raft.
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
  # A server that left is no peer any more.
  - peers:
    within: bound
    of: forced
  - false-positives: 0
    always: true
