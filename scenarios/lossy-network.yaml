# 20% of UDP packets are lost on every link. Is a live node marked failed?
#
# One unanswered probe does not make a member fail: helpers probe it on other paths, the prober
# tries once more over TCP, where the kernel retransmits, and a suspected member hears of the
# suspicion and refutes in time. So loss alone makes no member fail, and a real crash is still
# detected.
#
# Raise the share to 60% and watch the suspicions; turn the TCP fallback off and watch the rest.
#
# In the report: an empty timeline until node-8 dies: losing a fifth of all datagrams makes no node
# suspect. In the detection chart one node may be late: it learns of the death from a push/pull.
#
# Topic: bad networks. Backends: all.
description: A fifth of all datagrams is lost for two minutes; only the dead node is declared failed.
cluster:
  nodes: 8
  profile: local
steps:
  - after: converged
    timeout: 60s
    loss: 20%
    id: rain
  - after: 60s
    kill: node-8
    id: crash
  - after: 60s
    heal: rain
    id: sun
expect:
  - detected:
    within: 30s
    of: crash
  - converged:
    within: bound
    of: crash
  - false-positives: 0
    always: true
  - agree:
