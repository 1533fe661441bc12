# A zone with 20 of 60 Nomad clients is cut off for 45 s. Which heartbeat_grace keeps them ready?
#
# By default all 20 are marked down: a client is due every 10 to 20 s, and the leader then waits
# only 10 s more. Their allocations are replaced although they are still running. The grace period
# has to cover the outage and the client's next attempt. For a value that holds across seeds:
#
#   swimnomad tune --scenario clients-cut-off
#
# In the report: the summary has the clients. The lanes show the servers, which notice nothing.
#
# Topic: leaders and writes. Backends: sim.
description: A zone with 20 of 60 Nomad clients is partitioned for 45 s.
adapt:
  products: nomad
  because: only its clients send heartbeats
cluster:
  product: nomad
  zones: {az-a: 2, az-b: 1, az-c: 0}  # the servers
  clients: 60
  start: converged
steps:
  - {after: 30s, partition: {side: az-c, for: 45s}}
expect:
  - {clients-down: 20}
