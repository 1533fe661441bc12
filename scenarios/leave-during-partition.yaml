# A server leaves while half of the cluster cannot hear it. How do they list it in the end?
#
# The leave message reaches only the near side, which marks node-1 left. The far side has already
# marked it failed, along with the rest of the near side. When the partition ends, a push/pull
# delivers the leave. It is newer than the failure, so `failed` becomes `left` everywhere without a
# `force-leave`.
#
# node-1 leaves 30 s into the partition. Try 3 s: most copies of the leave message are then sent to
# the far side and lost, and in half of all seeds a node on the near side misses it.
#
# Watch the far side's view of node-1 before and after the partition ends. Try `kill` instead of
# `leave`: node-1 stays failed everywhere.
#
# In the report: after the leave, node-1's lane is part red (failed, on the far side) and part grey
# (left, on the near side). It turns fully grey some time after the partition ends.
#
# Topic: leaving and pruning. Backends: sim.
description: A node leaves during a partition; the far side sees it as failed, later as left.
adapt:
  min-nodes: 6
  because: each side has three observers
  groups: [[node-1, node-2, node-3], [node-4, node-5, node-6]]
  waits: gossip
cluster:
  nodes: 6
  profile: lan
  start: converged
steps:
  - after: converged
    timeout: 60s
    partition: {side: [node-1, node-2, node-3], against: [node-4, node-5, node-6]}
    id: cut
  - after: {status: {of: [node-4, node-5, node-6], as: failed, seen-by: [node-1, node-2, node-3]}}
    timeout: 90s
    event: alone
  # By now the near side has stopped gossiping to the far side.
  - after: 32s
    leave: node-1
    id: farewell
  - after: 5s
    heal: cut
    id: mended
expect:
  - status: {of: node-1, as: left, seen-by: [node-2, node-3]}
    within: 5s
    of: farewell
  - status: {of: node-1, as: failed, seen-by: [node-4, node-5, node-6]}
    within: 5s
    of: farewell
  - status: {of: node-1, as: left}
    within: 90s
    of: mended
  - converged:
    within: bound
    of: mended
  - agree:
  - false-positives: 0
    always: true
