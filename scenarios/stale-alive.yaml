# A member moved to a new address and then left for good. Can an outdated record bring it back?
#
# Reproduces a bug in how memberlist reclaims names (a rule that came from memberlist#157). To let
# a name move, memberlist accepts an alive message with a new address for a member that has left,
# regardless of its incarnation. This is meant for the name's owner, but it also admits a stale
# record from any other node.
#
# While node-6 is paused, node-5 moves to another address and then leaves. When node-6 resumes, it
# still lists node-5 as alive at the old address, and sends that in its first push/pull. Under
# memberlist's rule its peers accept the record, so node-5 is alive again at an unused address until
# failure detection marks it failed.
#
# swimnomad nodes require a higher incarnation, which only the owner can announce.
#
# Watch how the others see node-5 after node-6 resumes. Try `compat: upstream`.
#
# In the report: no node sees node-5 alive again when node-6 resumes and sends its old record.
#
# Topic: leaving and pruning. Backends: sim.
description: A member moves and leaves; a stale record from a resumed node does not bring it back.
adapt:
  min-nodes: 6
  because: one pauses, one moves and four observe
  duration: 2m  # A peer that misses the leave intent agrees only after its next push/pull.
cluster:
  nodes: 6
  profile: lan
steps:
  - after: converged
    timeout: 60s
    pause: node-6
  # Gossip to node-6 stops 30 s after it is marked failed, so no updates are queued for it.
  - after: {status: {of: node-6, as: failed}}
    timeout: 60s
    event: gone
  - after: 31s
    leave: node-5
  - after: 1s
    restart: {target: node-5, address: new}
  - after: {status: {of: node-5, as: alive, seen-by: "node-[1-4]"}}
    timeout: 60s
    leave: node-5
  # Well before its peers forget that it left.
  - after: 3s
    resume: node-6
    id: thaw
  # As an agent with retry-join would; this makes the push/pull precede any gossip.
  - join: {target: node-6, to: node-1}
expect:
  - status: {of: node-5, as: [left, none], seen-by: "node-[1-4]"}
    always: true
    of: thaw
  - converged:
    within: bound
    of: thaw
  - agree:
