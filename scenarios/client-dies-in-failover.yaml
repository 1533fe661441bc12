# The Nomad leader dies, and a client dies just after it. How long until that client is marked down?
#
# Five minutes instead of 10 to 30 s. Only the leader tracks heartbeats, so a new one does not know
# when each client is due, and gives all of them `failover_heartbeat_ttl`. Until then, the dead
# client's allocations are not replaced.
#
# Try `overrides: {failover_heartbeat_ttl: 1m}` under `cluster`. It must stay above the time that
# live clients need to find the new leader.
#
# In the report: the summary has the client, and the leader lane shows the election.
#
# Topic: leaders and writes. Backends: sim.
description: A Nomad client is killed one second after the leader.
adapt:
  products: nomad
  because: only its clients send heartbeats
cluster: {product: nomad, nodes: 3, clients: 6, start: converged}
steps:
  - {after: 30s, kill: leader}
  - {after: 1s, kill: client-1}
expect:
  - {clients-down: 0}
