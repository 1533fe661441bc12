# A second server starts under a name that is taken. Which one keeps it?
#
# Two machines built from one image have the same node name (consul#733 shows the resulting log).
# Peers know node-3 at one address and see it claimed from another. While the owner is alive, the
# new node is rejected and both report a conflict. Serf then asks all members which address they
# have on record, and the new node loses the vote.
#
# node-3 stays alive in all lists, and the journal records the conflicts. Try killing node-3 during
# the conflict; name-at-new-address.yaml shows when the name becomes available.
#
# In the report: Errors lists the conflicts with the second node-3. The original is never suspected.
#
# Topic: names and neighbouring clusters. Backends: sim.
description: A duplicate node name appears for a minute; the original node is never suspected.
adapt: {}
cluster:
  nodes: 5
  profile: lan
steps:
  - after: converged
    timeout: 60s
    conflict: {target: node-3, for: 60s}
    id: twin
  - after: 90s
    heal:
    id: over
expect:
  - status: {of: "*", as: alive, seen-by: not of twin}
    always: true
    of: twin
  - converged:
    within: bound
    of: over
  - agree:
