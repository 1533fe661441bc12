# One node in a hundred loses 80% of the UDP packets it sends. Do member lists stay stable?
#
# Reproduces figure 10 of the Rapid paper (Suresh et al., USENIX ATC 2018): 1% of the nodes lose 80%
# of their outbound packets. Most of their acks and refutations are lost, so they flap; in the
# paper, memberlist never converges. Here only UDP packets are lost. The kernel retransmits lost TCP
# segments, so the TCP fallback succeeds and the node is not marked failed.
#
# Neither the lossy node nor any of its peers should be marked failed. Try `stream_pings: false`,
# which comes close to the paper's figure.
#
# In the report: node-100's lane shows the packet loss, and no suspicion above it. The other lanes
# are collapsed. Warnings counts the probes that succeeded only over TCP.
#
# Topic: bad networks. Backends: all.
description: One of a hundred nodes loses 80% of its UDP packets for 40 s; no node is marked failed.
adapt: {}
cluster:
  nodes: 100
  profile: lan
  start: converged
steps:
  - after: 5s
    loss: {target: node-100, direction: out, rate: 80%}
    id: rain
  - after: 40s
    heal: rain
    id: sun
expect:
  - false-positives: 0
    always: true
  - status: {of: "*", as: alive}
    always: true
  - converged:
    within: bound
    of: sun
  - agree:
