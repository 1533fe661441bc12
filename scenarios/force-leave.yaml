# Two dead servers will not come back. What do force-leave and prune do to their entries?
#
# A failed member stays in all lists for a day and more, because it might return; until then the
# others keep trying to reach it. `force-leave` tells the cluster that it is gone for good: the
# member becomes `left` everywhere, whichever server is asked to do it. With `prune` its record is
# erased at once instead of being kept for a while.
#
# In the report: node-5's lane turns from failed to left. Node-4's turns from failed to nothing: who
# sees whom has no entry for it any more.
#
# Topic: leaving and pruning. Backends: all.
description: A killed node is declared left from another, a second one is pruned.
cluster:
  nodes: 5
  profile: lan
steps:
  - after: converged
    timeout: 60s
    kill: node-5
    id: first
  - after: {status: {of: node-5, as: failed}}
    timeout: 30s
    force-leave: {target: node-5, by: node-1}
    id: forced
  - after: {status: {of: node-5, as: left}}
    timeout: 60s
    kill: node-4
    id: second
  - after: {status: {of: node-4, as: failed}}
    timeout: 30s
    prune: {target: node-4, by: node-2}
    id: pruned
expect:
  - status: {of: node-5, as: left}
    within: 60s
    of: forced
  - status: {of: node-4, as: none}
    within: 60s
    of: pruned
  - converged:
  - agree:
  - false-positives: 0
    always: true
