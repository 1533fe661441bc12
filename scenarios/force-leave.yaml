# Two dead servers will not come back. What do force-leave and prune do to their entries?
#
# A failed member stays in every member list for a day or more in case it comes back, and its peers
# keep trying to reconnect. `force-leave` tells the cluster that it is permanently gone: the member
# becomes `left` everywhere, whichever server receives the command. With `prune`, its entry is
# removed immediately instead of being kept for a while.
#
# In the report: node-5's lane goes from failed to left. node-4 goes from failed to absent, and
# disappears from the "Who sees whom" matrix.
#
# Topic: leaving and pruning. Backends: all.
description: One crashed node is forced to leave, and another is pruned.
adapt: {}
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
