# A running server is pruned. Does it disappear from the list for good?
#
# Reproduces a Serf behaviour (serf.go, handlePrune): `force-leave -prune` marks the member as
# leaving, waits 6 s and removes it, even if it has refuted in the meantime. The member keeps
# gossiping and answering probes, but appears in no member list until the gossip layer marks it
# failed and sees it rejoin.
#
# swimnomad nodes keep a member that has refuted, and list it again if it refutes later.
#
# Watch node-4 in its peers' lists from 6 s after the prune. Try `compat: upstream`. Also try
# `force-leave` instead of `prune`: the target then recovers in both modes.
#
# In the report: node-4 stays alive in all lists.
#
# Topic: leaving and pruning. Backends: sim.
description: A live node is pruned by mistake, refutes the leave, and remains in every member list.
adapt: {}
cluster:
  nodes: 5
  profile: lan
steps:
  - after: converged
    timeout: 60s
    prune: {target: node-4, by: node-1}
    id: mistake
  - after: 20s
    event: later
    id: later
expect:
  - status: {of: node-4, as: alive}
    within: 1s
    of: later
  - converged:
    within: bound
    of: mistake
  - agree:
  - false-positives: 0
    always: true
duration: 60s
