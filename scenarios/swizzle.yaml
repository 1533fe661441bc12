# Nodes lose their network one by one and get it back in another order. Does the cluster converge?
#
# This is the "swizzle" from FoundationDB's simulation tests: isolate a random subset of nodes one
# by one, then reconnect them in a different order. All stages overlap: some nodes are not yet
# suspected, some are failed everywhere, and some rejoin while others are still isolated. Real
# outages rarely end in the order in which they began, either.
#
# Compare the time to convergence after the last node reconnects with the computed bound. Try other
# seeds, which select different nodes.
#
# In the report: overlapping periods of isolation that start in one order and end in another. The
# bound applies to the time from the last reconnection until no red remains.
#
# Topic: bad networks. Backends: all.
description: Four random nodes are isolated in turn and reconnect in another order; membership converges.
adapt:
  min-nodes: 5
  because: up to four are isolated
cluster:
  nodes: 9
  profile: local
  start: converged
steps:
  - after: converged
    timeout: 60s
    block: random
    id: first
  - after: 4s
    block: random
    id: second
  - after: 7s
    block: random
    id: third
  - after: 3s
    block: random
    id: fourth
  - after: 20s
    heal: third
  - after: 5s
    heal: first
  - after: 8s
    heal: fourth
  - after: 2s
    heal: second
    id: whole
expect:
  - converged:
    within: bound
    of: whole
  - agree:
  - false-positives: 0
    always: true
