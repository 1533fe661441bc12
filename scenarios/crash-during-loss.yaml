# A node dies during bursts of packet loss. How fast is it detected, and does any node flap?
#
# Made for `swimnomad sweep`: shorter probe intervals and smaller suspicion multipliers find a dead
# node sooner, and declare more of the living ones failed. No check counts those; the sweep does.
#
#   swimnomad sweep crash-during-loss --set cluster.overrides.probe_interval=1s,3s \
#     --set cluster.overrides.suspicion_mult=1,2,4
#
# All runs last equally long and begin with a cluster that stands, so traffic can be compared. Try
# your own network: `network.latency`, `network.loss`, `network.burst`.
#
# In the report: Close calls lists the running nodes that were suspected, and refuted in time.
#
# Topic: bad networks. Backends: sim.
description: Twelve nodes lose datagrams in bursts, and one of them dies.
cluster:
  nodes: 12
  profile: lan
  start: converged
network:
  loss: 10%
  burst: 12
duration: 45s
steps:
  - at: 5s
    kill: random
    id: crash
expect:
  - detected:
    within: 40s
    of: crash
