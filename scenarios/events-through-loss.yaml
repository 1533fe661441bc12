# A user event is sent while 25% of UDP packets are lost. Do all nodes get it?
#
# Serf gossips events like any other message: each node retransmits them a few times to random
# peers. There are many copies, so losing some is harmless. A node that misses every copy gets the
# event up to 30 s late, from the next push/pull, which includes recent events.
#
# Watch when the last node receives the event. Try `push_pull_interval: 0s` and 60% loss.
#
# In the report: no lane turns yellow despite the loss. The `event-delivered` check shows the delay
# to the last node.
#
# Topic: events, queries and keys. Backends: sim.
description: Despite 25% loss, an event reaches all twenty nodes by gossip or push/pull.
adapt: {}
cluster:
  nodes: 20
  profile: lan
  start: converged
steps:
  - after: 5s
    loss: 25%
    id: rain
  - after: 5s
    event: {name: deploy, payload: v2, target: node-7}
    id: fired
  - after: {event-delivered: deploy}
    timeout: 60s
    heal: rain
    id: sun
expect:
  - event-delivered: deploy
    within: 60s
    of: fired
  - false-positives: 0
    always: true
  - converged:
    within: bound
    of: sun
