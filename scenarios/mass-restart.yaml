# Half of the nodes restart and forget a crash. Is the crashed node accepted when it returns?
#
# Reproduces memberlist#311: in a pool of thousands that was restarted at one go, some members
# remained dead for others for a long time while running undisturbed.
#
# A node counts its own claims with an incarnation number and begins at 1 whenever its process does.
# Here node-6 dies, and all say "dead, incarnation 1". At that moment nodes 1 to 3 restart and
# remember nothing of it, while nodes 4 and 5 run on and do. node-6 comes back, joins through the
# restarted ones, and announces "alive, incarnation 1". For nodes 4 and 5 that is no newer than the
# failure they know of. Real memberlist drops such a message silently, so node-6 never learns that
# it should refute. A push/pull would tell it, but in a large pool those are minutes apart: here the
# interval is that of some thousand members, and Serf's attempts to reconnect are off, for
# memberlist alone has none.
#
# Our nodes answer an outdated message with the status they know; node-6 refutes it and is alive
# again at once.
#
# Watch the time to convergence. Try `compat: upstream`, and then a short push_pull_interval.
#
# In the report: node-6 refutes (▲) the claim that it is dead the moment it returns, and its lane is
# green for all at once.
#
# Topic: crashes and restarts. Backends: sim.
description: Half of the nodes restart and forget that a member failed; it returns, and all see it alive.
cluster:
  nodes: 6
  profile: lan
  overrides: {push_pull_interval: 240s, reconnect_interval: 0s}
steps:
  # Of some that join at once, one may hear by an exchange alone: its first is up to 480 s away.
  - after: converged
    timeout: 600s
    kill: node-6
    id: crash
  - after: {status: {of: node-6, as: failed}}
    timeout: 60s
    kill: [node-1, node-2, node-3]
  - after: 1s
    restart: {target: [node-1, node-2, node-3], data: empty}
  # Before the others forget it, which they do from 30 s after its death on.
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
