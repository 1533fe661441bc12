# A zone with two of five servers is cut off for 90 s. How long do writes fail on each side?
#
# In that zone, writes fail for the whole 90 s, and for up to half a minute more while its clients
# find the servers again. The other zones keep their quorum, and lose only about 10 s for each
# election: one if the leader was cut off, and one when the two servers return with a higher term.
#
# Try `overrides: {raft_prevote_disabled: false}` under `cluster`, as in Consul 1.20 and later. The
# returning servers then no longer depose the leader.
#
# In the report: the matrix splits into two blocks, and the leader lane has a gap after the heal.
#
# Topic: leaders and writes. Backends: sim.
description: A zone with two of five Consul servers is partitioned for 90 s during writes.
cluster:
  product: consul
  zones: {az-a: [server-1, server-4], az-b: [server-2, server-5], az-c: [server-3]}
  servers: 5
  clients: 100
  start: converged
steps:
  - {after: leader, write: {from: az-a, for: 150s, clients: 50}}
  - {write: {from: [az-b, az-c], for: 150s, clients: 50}}
  - {after: 5s, partition: {side: az-a, for: 90s}}
expect: [linearizable, no-lost-writes, {leader: }]
