# Many dead members are pruned at once. Do they stay away?
#
# Reproduces consul#9962, where thousands of nodes were pruned at once and kept reappearing. A prune
# is gossiped only once. A node that misses it keeps the member, and push/pull cannot correct that,
# because the other nodes no longer have a record to send. In Consul's pool, such a server also
# triggered the leave again on every node that had removed the name.
#
# Here four of twelve nodes are dead. node-1 prunes them while node-8 is isolated. Some gossip still
# goes to the dead nodes, so another node occasionally misses one of the four messages too. Pruned
# members do not reappear, but they are gone from all lists only after the prune is repeated on a
# server that still has them.
#
# Watch node-8's list between the end of its isolation and the first repeated prune. Try removing
# the repeats.
#
# In the report: after the isolation ends, the "Who sees whom" matrix shows the four dead nodes as
# failed in node-8's row, and absent from the others.
#
# Topic: leaving and pruning. Backends: sim.
description: An isolated node misses a prune and keeps the dead members until the prune is repeated.
adapt:
  min-nodes: 12
  because: node-9 to node-12 crash
cluster:
  nodes: 12
  profile: lan
steps:
  - after: converged
    timeout: 60s
    kill: [node-9, node-10, node-11, node-12]
    id: crash
  - after: {status: {of: [node-9, node-10, node-11, node-12], as: failed}}
    timeout: 90s
    partition: {side: node-8}
    id: cut
  - prune: {target: [node-9, node-10, node-11, node-12], by: node-1}
    id: pruned
  # Long enough for the messages to spread.
  - after: 10s
    heal: cut
    id: mended
  - after: converged
    timeout: 120s
    event: one-again
  # Two push/pull intervals later.
  - after: 60s
    event: not-forgotten
    id: later
  - after: 1s
    repeat:
      times: 3
      every: 20s
      steps:
        - prune: {target: [node-9, node-10, node-11, node-12], by: node-8}
    id: again
expect:
  - detected:
    within: 60s
    of: crash
  - status: {of: ["node-9", "node-1[0-2]"], as: none, seen-by: node-1}
    always: true
    of: mended
  - status: {of: ["node-9", "node-1[0-2]"], as: failed, seen-by: node-8}
    within: 100ms
    of: later
  - status: {of: ["node-9", "node-1[0-2]"], as: none}
    within: 60s
    of: again
  - converged:
  - agree:
  - false-positives: 0
    always: true
