# Many nodes leave at once and the intent queue is short. Are leaves mistaken for crashes?
#
# Reproduces consul#9927 and consul#7960, "Intent queue depth exceeds limit, dropping messages!".
# Serf gossips a leave as an intent. The intent queue is periodically truncated to its limit, oldest
# first. If a leave is dropped before it has spread, nodes that never received it mark the member
# `failed` instead of `left`, and each such failure raises an alert.
#
# Here eight of sixteen nodes leave together. The queue is limited to one message
# (`queue_depth_max`, 4096 by default) and is checked five times a second. The cluster itself is
# unharmed: all remaining nodes agree that the others are gone, whether `left` or `failed`.
#
# Most departures are reported as `failed` rather than `left`. With a limit of 4096, none are.
#
# In the report: red above a leaving node's lane means that a peer marked it failed before its leave
# message arrived. With a long queue there is only grey.
#
# Topic: leaving and pruning. Backends: sim.
description: Half of the nodes leave while intents are dropped; the rest agree that they are gone.
adapt:
  min-nodes: 4
  because: two must stay to compare their lists
  groups: ["node-[1-8]", ["node-9", "node-1[0-6]"]]
cluster:
  nodes: 16
  profile: lan
  overrides: {queue_depth_max: 1, queue_check_interval: 200ms}
steps:
  - after: converged
    timeout: 60s
    leave: ["node-9", "node-1[0-6]"]
    id: exodus
expect:
  - status: {of: ["node-9", "node-1[0-6]"], as: [left, failed], seen-by: "node-[1-8]"}
    within: 60s
    of: exodus
  - status: {of: "node-[1-8]", as: alive, seen-by: "node-[1-8]"}
    always: true
    of: exodus
  - converged:
    within: bound
    of: exodus
  - false-positives: 0
    always: true
