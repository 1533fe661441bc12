# The gossip key is rotated while 10% of UDP packets are lost. Does any node lose contact?
#
# Key rotation has three steps: all nodes install the new key, switch to it, and remove the old one.
# Each step is a Serf query, and either the query or a reply can be lost, so each is repeated until
# all nodes confirm it. Continuing too early leaves a node unable to decrypt its peers' messages,
# which looks like a failure.
#
# Watch how long it takes all nodes to confirm. Try more loss: at 30%, few rounds get all replies.
#
# In the report: the rotation lasts from its step to the end of the loss, and no lane turns yellow.
#
# Topic: events, queries and keys. Backends: all.
description: Six nodes rotate their gossip key under 10% loss, and none loses contact.
adapt: {}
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
