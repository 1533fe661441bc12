# 20% of UDP packets are lost on every link. Is a live node marked failed?
#
# One unanswered probe does not get a member marked failed. Indirect probes take other paths, the
# prober falls back to TCP, where the kernel retransmits, and a suspect can refute. Loss alone
# therefore causes no failures, and a real crash is still detected.
#
# Raise the loss rate to 60% to see suspicions, then disable the TCP fallback as well.
#
# In the report: the timeline is empty until node-8 crashes, because 20% loss causes no suspicions.
# One node may be late in the detection chart, having learned of the crash from a push/pull.
#
# Topic: bad networks. Backends: all.
description: 20% of UDP packets are lost for two minutes; only the crashed node is marked failed.
adapt: {waits: gossip}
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
