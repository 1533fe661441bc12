# A firewall blocks UDP to one node. Does it flap, and how late does it learn of a crash?
#
# Reproduces serf#283 (and serf#216, which calls it the most frequent support request): a firewall
# rule allows only TCP. Probes and gossip use UDP, so the member was marked failed. Push/pulls use
# TCP, so it was alive again 30 s later, and the cycle repeated. That was before probes fell back to
# TCP (memberlist pull request #37).
#
# With the fallback, the member stays alive everywhere. It receives no gossip, however, and learns
# of changes only by push/pull, up to 15 s late with the `local` profile. Watch how late it learns
# of the crash. udp-blocked-flapping.yaml is the same scenario without the fallback.
#
# Try `direction: in`, which still lets the member send gossip.
#
# In the report: node-5's lane turns almost fully red soon after its crash. The last part, many
# seconds later, is node-6, which has to wait for a push/pull.
#
# Topic: bad networks. Backends: all.
description: One node has no UDP for two minutes; it is never marked failed, but learns of a crash late.
adapt:
  min-nodes: 6
  because: one is blocked, one crashes and four observe
  waits: gossip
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
