# A machine moves between two clusters that have no labels. Do they merge into one?
#
# Reproduces memberlist#241, caused by reused pod addresses. A pod in one Alertmanager cluster
# restarted with an address that had belonged to a member of another, and the clusters merged.
# Grafana saw Loki and Mimir merge in the same way (mimir#6187).
#
# Nodes a-1 to a-3 form one cluster, and b-1 to b-3 another. a-3 crashes and its machine is
# reassigned to the other cluster: same address, no data, configured to join b-1. a-1 and a-2 still
# list a failed member at that address. They reconnect, the push/pull succeeds, and each side learns
# of three more members.
#
# A different label (two-clusters-labels.yaml) or gossip key for each cluster prevents this.
#
# Watch when a-1 first sees b-1. Try `reconnect_interval: 0s`.
#
# In the report: the "Who sees whom" matrix has two green blocks, which merge when a-1 or a-2
# reconnects to a-3's old address.
#
# Topic: names and neighbouring clusters. Backends: sim.
description: A machine moves to another cluster and keeps its address; the two clusters merge.
adapt: {}
cluster:
  nodes: [a-1, a-2, a-3]
  profile: local
steps:
  - start: {target: [b-1, b-2, b-3], join: false}
  - join: {target: [b-2, b-3], to: b-1}
  - after: 30s
    kill: a-3
    id: crash
  - after: {status: {of: a-3, as: failed, seen-by: [a-1, a-2]}}
    timeout: 60s
    restart: {target: a-3, data: empty, join: false}
  - join: {target: a-3, to: b-1}
    id: moved
  - after: {status: {of: b-1, as: alive, seen-by: a-1}}
    timeout: 120s
    event: merged
    id: merged
expect:
  # Until now the clusters have stayed separate, for 30 s and several push/pulls.
  - status: {of: "b-*", as: none, seen-by: "a-*"}
    within: 100ms
    of: crash
  - status: {of: "a-*", as: none, seen-by: "b-*"}
    within: 100ms
    of: crash
  - converged:
    within: bound
    of: merged
  - agree:
