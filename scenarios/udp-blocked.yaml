# A firewall blocks UDP to one node. Does it flap, and how late does it learn of a crash?
#
# Reproduces serf#283 (and serf#216, which calls it the most frequent support request): a rule was
# written for TCP only. Probes and gossip use UDP, so the member failed; push/pulls use TCP, so half
# a minute later it was alive again, and so on. That was before probes fell back to TCP (memberlist
# pull request #37).
#
# With that fallback the member stays alive everywhere. But gossip does not reach it: it learns of
# the others by push/pull only, up to 15 s late with the profile `local`. Watch how late it learns
# of the crash. udp-blocked-flapping.yaml is the same without the fallback.
#
# Try `direction: in`: the member then at least tells others what it has seen.
#
# In the report: node-5's lane is nearly all red soon after its death, and the last part follows
# many seconds later: that is node-6, which waits for a push/pull.
#
# Topic: bad networks. Backends: all.
description: One node has no UDP for two minutes and is never declared failed; it learns of a crash late.
cluster:
  nodes: 6
  profile: local
steps:
  - after: converged
    timeout: 60s
    block: {target: node-6, transport: udp}
    id: firewall
  - after: 30s
    kill: node-5
    id: crash
  - after: 90s
    heal: firewall
    id: opened
expect:
  - status: {of: node-6, as: alive}
    always: true
    of: firewall
  - status: {of: [node-1, node-2, node-3, node-4], as: alive, seen-by: node-6}
    always: true
    of: firewall
  - status: {of: node-5, as: failed, seen-by: [node-1, node-2, node-3, node-4]}
    within: 35s
    of: crash
  - status: {of: node-5, as: failed, seen-by: node-6}
    within: 90s
    of: crash
  - converged:
    within: bound
    of: opened
  - agree:
