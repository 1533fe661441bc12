# Three Consul servers are restarted in turn, as pods are. For how long do writes fail?
#
# This is meant for your own cluster, which is only read:
#
#   swimnomad run rollout --like k8s:NAMESPACE --seeds 1..20
#   swimnomad tune --scenario rollout --like k8s:NAMESPACE
#
# Here each server returns at a new address. Its peers reject that until they have marked the old
# one failed, and 30 s have passed. The next server stops before then, so the quorum is lost.
#
# Try `pause: 75s`, or `how: leave`. A longer pause is not always better: try 30s.
#
# In the report: each server's row turns red after its restart, and there is no leader for a while.
#
# Topic: rollouts. Backends: sim.
description: All nodes are restarted in turn; no write is lost, and the cluster recovers.
adapt:
  products: [consul, nomad]
  because: it measures the write outage of their Raft servers
  rollouts: sample
cluster: {nodes: 3, servers: 3, product: consul, start: converged}
steps:
  - rollout: {address: new, pause: 10s}
expect:
  - converged:
  - leader:
  - no-lost-writes:
