# A server leaves while half of the cluster cannot hear it. How do they list it in the end?
#
# The leave message reaches only the near side: there node-1 has left. For the far side it failed
# long ago, like every node of the near side. After the heal a push/pull carries the leave over. It
# is newer than what the far side knew, so `failed` becomes `left` everywhere without a
# `force-leave`.
#
# The split is half a minute old when node-1 leaves. Try it 3 s after the cut: most copies of the
# leave message are then gossiped to the far side and lost, and with every second seed some node on
# the near side does not receive it.
#
# Watch the far side's view of node-1 before and after the heal. Try `kill` in place of `leave`: it
# remains failed for all.
#
# In the report: after the leave node-1's lane is partly red and partly grey: the far side says
# failed, the near side left. Some time after the heal all of it is grey.
#
# Topic: leaving and pruning. Backends: sim.
description: A node leaves during a partition; the far side sees it as failed, later as left.
cluster:
  nodes: 6
  profile: lan
steps:
  - after: converged
    timeout: 60s
    partition: {side: [node-1, node-2, node-3], against: [node-4, node-5, node-6]}
    id: cut
  - after: {status: {of: [node-4, node-5, node-6], as: failed, seen-by: [node-1, node-2, node-3]}}
    timeout: 90s
    event: alone
  # From here on the near side does not gossip to the far side any more.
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
