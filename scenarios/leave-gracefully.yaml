# A server leaves gracefully. Is that mistaken for a crash?
#
# A node that leaves announces it, waits until the message has had time to spread, and then stops.
# The others list it as `left`, never as `failed`, so there is no alert. In kill-one.yaml it takes
# seconds of suspicion until they know.
#
# The announcement is gossiped, so each node must send it often enough. Try `profile: local`, which
# repeats half as often: with some seeds a member misses the announcement, sees the node vanish, and
# says `failed` after all. Real Serf does the same.
#
# When it comes back under its name it is alive again.
#
# In the report: node-4's lane turns grey within a second and never yellow or red; its return begins
# with a refutation (▲) of its old status.
#
# Topic: leaving and pruning. Backends: all.
description: One node leaves, is seen as left and never as failed, and returns.
cluster:
  nodes: 5
  profile: lan
steps:
  - after: converged
    timeout: 60s
    leave: node-4
    id: farewell
  - after: 5s
    restart: node-4
    id: return
expect:
  - status: {of: node-4, as: left, seen-by: [node-1, node-2, node-3, node-5]}
    within: 5s
    of: farewell
  # From the moment it has gone: left, and alive when it returns; `failed` is not among them.
  - status: {of: node-4, as: [left, alive], seen-by: [node-1, node-2, node-3, node-5]}
    always: true
    of: farewell
  - converged:
    within: bound
    of: return
  - false-positives: 0
    always: true
  - agree:
