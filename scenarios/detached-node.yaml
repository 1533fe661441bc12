# One node can send but receives few packets. With Lifeguard, is any node marked failed?
#
# Reproduces consul#5928 (a single semi-detached instance causes a gossip storm), consul#5567 and
# consul#742, with Lifeguard on. node-20 loses 80% of its inbound UDP packets and has no TCP; its
# outbound packets all arrive. Most of its probes fail, so it suspects one healthy node after
# another. They refute immediately, but it receives few of the refutations.
#
# Lifeguard is designed for this case. A node that receives neither acks nor nacks considers itself
# unhealthy, probes less often and waits longer. An unconfirmed suspicion has a long timeout, and a
# probe tells a suspect about the suspicion in the same packet. The healthy nodes mark no node
# failed, not even node-20, whose refutations arrive in time.
#
# No healthy node should mark another member failed. detached-node-without-lifeguard.yaml is the
# same scenario with Lifeguard off. Try `loss: 95%`.
#
# In the report: hundreds of close calls in a minute. The healthy nodes refute with 30 s left;
# node-20 comes within seconds of being marked failed. Its health score, under Charts, shows why it
# is so slow to suspect its peers.
#
# Topic: bad networks. Backends: all.
description: One of twenty nodes has heavy inbound loss; with Lifeguard, no healthy node sees a failure.
adapt: {}
cluster:
  nodes: 20
  profile: lan
  start: converged
steps:
  - after: 5s
    block: {target: node-20, transport: tcp}
    id: no-tcp
  - loss: {target: node-20, direction: in, rate: 80%}
    id: hard-of-hearing
  - after: 60s
    heal:
    id: whole
expect:
  - status: {of: "*", as: alive, seen-by: not of no-tcp}
    always: true
  - converged:
    within: bound
    of: whole
  - agree:
