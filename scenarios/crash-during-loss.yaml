# A node dies during bursts of packet loss. How fast is it detected, and does any node flap?
#
# Designed for `swimnomad sweep`: shorter probe intervals and smaller suspicion multipliers detect a
# crash sooner, but cause more false positives. The sweep counts those; the checks do not.
#
#   swimnomad sweep crash-during-loss --set cluster.overrides.probe_interval=1s,3s \
#     --set cluster.overrides.suspicion_mult=1,2,4
#
# All runs have the same length and start from a converged cluster, so their traffic is comparable.
# To model your own network, set `network.latency`, `network.loss` and `network.burst`.
#
# In the report: Close calls lists the live nodes that were suspected and refuted in time.
#
# Topic: bad networks. Backends: sim.
description: Twelve nodes lose UDP packets in bursts, and one of them crashes.
adapt: {}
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
