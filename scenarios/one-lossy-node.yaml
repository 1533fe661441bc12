# One node in a hundred loses 80% of the UDP packets it sends. Do member lists stay stable?
#
# Reproduces figure 10 of the paper on Rapid (Suresh et al., USENIX ATC 2018): 80 % of the packets
# that one per cent of the nodes send are lost. Most probes of it fail, most of its refutations get
# lost, and so the others declare it failed and see it return, again and again; in the paper
# memberlist's lists never agree. Here only datagrams are lost: the kernel repeats what a stream
# loses, so the probe's last try, by TCP, gets through, and the node is not failed.
#
# Watch that no node is reported failed, neither the lossy one nor another one by it. Try
# `stream_pings: false`, which comes near the paper's figure.
#
# In the report: node-100's lane shows the packet loss, and no suspicion above it. The other lanes
# are collapsed. Warnings counts the probes that succeeded only over TCP.
#
# Topic: bad networks. Backends: all.
description: One of a hundred nodes loses 80 % of its datagrams for 40 s; no node is declared failed.
cluster:
  nodes: 100
  profile: lan
  start: converged
steps:
  - after: 5s
    loss: {target: node-100, direction: out, share: 80%}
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
