# A zone with two of five servers is cut off for 90 s. How long do writes fail on each side?
#
# In that zone, writes fail for the whole 90 s, and for up to half a minute more while its clients
# find the servers again. The other zones keep their quorum, and lose about 10 s for an
# election if the leader was cut off.
#
# Try `version: 1.19` under `cluster`. Without a pre-vote, the two servers return with a higher term
# and depose the leader.
#
# In the report: the matrix splits into two blocks.
#
# Topic: leaders and writes. Backends: sim.
description: A zone with two of five Consul servers is partitioned for 90 s during writes.
adapt: {min-nodes: 105, max-nodes: 105, because: it places each server; set cluster.clients instead}
cluster:
  product: consul
  zones: {az-a: [server-1, server-4], az-b: [server-2, server-5], az-c: [server-3]}
  servers: 5
  clients: 100
  start: converged
steps:
  - {after: leader, write: {from: az-a, for: 150s}}
  - {write: {from: [az-b, az-c], for: 150s}}
  - {after: 5s, partition: {side: az-a, for: 90s}}
expect: [linearizable, no-lost-writes, {leader: }]
