# One node can send but receives few packets. With Lifeguard, is any node marked failed?
#
# Reproduces consul#5928 (a single semi-detached instance causes a gossip storm), consul#5567 and
# consul#742, with Lifeguard on. node-20 loses four fifths of the datagrams that it is sent and has
# no TCP; all that it sends arrives. Most of its probes fail, so it suspects one healthy node after
# the other and gossips that. They refute at once, but it receives few of the refutations.
#
# Lifeguard is made for this. A node that gets neither acks nor nacks lowers its local health,
# probes less often and waits longer; a suspicion without confirmations runs long; and a suspected
# node that it probes learns of the suspicion in the same datagram. The healthy nodes declare nobody
# failed, not even node-20, since its own refutations arrive in time.
#
# Watch that no healthy node sees another member as failed. detached-node-without-lifeguard.yaml is
# the same with all of that turned off. Try loss: 95%.
#
# In the report: hundreds of close calls in a minute. The healthy nodes refute with half a minute
# left; node-20 itself comes within seconds of being declared failed. Its health score, under
# Charts, explains why it suspects others so slowly.
#
# Topic: bad networks. Backends: all.
description: One of twenty nodes receives little for a minute; with Lifeguard no healthy one sees a failure.
cluster:
  nodes: 20
  profile: lan
  start: converged
steps:
  - after: 5s
    block: {target: node-20, transport: tcp}
    id: no-tcp
  - loss: {target: node-20, direction: in, share: 80%}
    id: hard-of-hearing
  - after: 60s
    heal:
    id: whole
expect:
  - status: {of: "*", as: alive, seen-by: ["node-?", "node-1?"]}
    always: true
  - converged:
    within: bound
    of: whole
  - agree:
