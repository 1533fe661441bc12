# A user event is sent while 25% of UDP packets are lost. Do all nodes get it?
#
# Serf gossips events like all messages: each node sends a message a few times to random others.
# There are many copies, so losing some does not matter. A node that missed all of them gets the
# event with the next push/pull, which carries recent events: up to 30 s late.
#
# Watch when the last node has the event. Try `push_pull_interval: 0s` and 60% loss.
#
# In the report: no lane turns yellow under the loss. The check `event-delivered` says how long the
# last node waited.
#
# Topic: events, queries and keys. Backends: sim.
description: Under 25 % loss an event reaches all twenty nodes, by gossip or by push/pull.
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
