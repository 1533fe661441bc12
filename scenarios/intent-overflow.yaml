# Many nodes leave at once and the intent queue is short. Are leaves mistaken for crashes?
#
# Reproduces consul#9927 and consul#7960, "Intent queue depth exceeds limit, dropping messages!". A
# leave is an intent that Serf gossips. Intents wait in a queue, which is cut to its maximum now and
# then; the oldest go. If a leave message is dropped that others have not passed on yet, nodes that
# never received it see a member vanish: `failed` instead of `left`, and an alert for each.
#
# Here eight of sixteen leave together, and a queue may hold a single message (`queue_depth_max`,
# 4096 by default), checked five times a second. The cluster itself is not harmed: all remaining
# nodes agree that the others are gone, as `left` or as `failed`.
#
# Watch how many are `failed` rather than `left`: most reports. With 4096 none is.
#
# In the report: red above the lanes of those who leave: some node saw them vanish before the leave
# message arrived. With a long queue there is only grey.
#
# Topic: leaving and pruning. Backends: sim.
description: Half of the nodes leave while intents are dropped; the others agree that they are gone.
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
duration: 60s
