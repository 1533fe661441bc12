# Half of the nodes restart and forget a crash. Is the crashed node accepted when it returns?
#
# Reproduces memberlist#311: after a pool of thousands of nodes was restarted at once, some running
# members stayed dead in their peers' lists for a long time.
#
# A node's incarnation number restarts at 1 with its process. Here node-6 crashes, and all peers
# record "dead, incarnation 1". Nodes 1 to 3 then restart and lose that record, while nodes 4 and 5
# keep it. node-6 restarts, joins through the restarted nodes, and announces "alive, incarnation 1".
# For nodes 4 and 5, that is no newer than the failure. memberlist silently drops such a message, so
# node-6 never learns that it must refute. A push/pull would tell it, but in a large pool those are
# minutes apart. This scenario uses the interval for a few thousand members, and disables Serf's
# reconnect attempts because plain memberlist has none.
#
# swimnomad nodes reply to a stale message with the status they have, so node-6 refutes it and is
# alive again immediately.
#
# Watch the time to convergence. Try `compat: upstream`, and then a short push_pull_interval.
#
# In the report: node-6 refutes (▲) its dead status as soon as it rejoins, and its lane turns green
# for all peers at once.
#
# Topic: crashes and restarts. Backends: sim.
description: Half of the nodes restart and forget a crash; the crashed node rejoins and all see it alive.
adapt:
  min-nodes: 6
  because: three restart, one crashes and two remember it
cluster:
  nodes: 6
  profile: lan
  overrides: {push_pull_interval: 240s, reconnect_interval: 0s}
  start: converged
steps:
  # With `start: empty`, a node may depend on its first push/pull, up to 480 s away.
  - after: converged
    timeout: 600s
    kill: node-6
    id: crash
  - after: {status: {of: node-6, as: failed}}
    timeout: 60s
    kill: [node-1, node-2, node-3]
  - after: 1s
    restart: {target: [node-1, node-2, node-3], data: empty}
  # Before its peers forget it, which starts 30 s after the crash.
  - after: 2s
    restart: {target: node-6, data: empty}
    id: return
expect:
  - status: {of: node-6, as: alive}
    within: 5s
    of: return
  - converged:
    within: 5s
    of: return
  - agree:
  - false-positives: 0
    always: true
