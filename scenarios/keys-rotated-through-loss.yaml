# The gossip key is rotated while 10% of UDP packets are lost. Does any node lose contact?
#
# A key is rotated in three steps: all nodes install the new one, all encrypt with it, all remove
# the old one. Each is a Serf query, and after a lost query or a lost reply a node may not have done
# it. So each step is repeated until all have confirmed it: going on too early leaves a node that
# cannot read what the others send, which looks like a failure.
#
# Watch how long it takes until all have confirmed. Try more loss: at 30% few rounds are complete.
#
# In the report: no lane turns yellow between the step and the heal, which is how long the rotation
# took.
#
# Topic: events, queries and keys. Backends: all.
description: Under 10 % loss six encrypted nodes get a new gossip key, and none of them is lost by it.
cluster:
  nodes: 6
  profile: lan
  encrypt: true
  start: converged
steps:
  - after: 5s
    loss: 10%
    id: rain
  - after: 1s
    key-rotate: node-4
    id: rotated
  - heal: rain
    id: sun
expect:
  - converged:
    within: bound
    of: sun
  - false-positives: 0
    always: true
