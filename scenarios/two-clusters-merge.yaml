# A machine moves between two clusters that have no labels. Do they merge into one?
#
# Reproduces memberlist#241: addresses of pods are reused. A pod of one Alertmanager cluster came
# back with an address that had belonged to a member of another, and the two lists became one.
# Grafana saw Loki and Mimir merge in the same way (mimir#6187).
#
# Nodes a-1 to a-3 are one cluster, b-1 to b-3 another. The machine of a-3 dies and is given to the
# other cluster: same address, no data, configured to join b-1. But a-1 and a-2 still list a failed
# member at that address. They try to reconnect to it, the push/pull succeeds, and each side learns
# of three more members.
#
# A label, another one for each cluster, prevents it (two-clusters-labels.yaml), as does a key.
#
# Watch when a-1 first sees b-1. Try `reconnect_interval: 0s`.
#
# In the report: who sees whom has two green squares. They merge when a-1 or a-2 reconnects to the
# old address of a-3.
#
# Topic: names and neighbouring clusters. Backends: sim.
description: A machine moves from one cluster to another at its old address, and the two clusters merge.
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
  # Up to here they are strangers, half a minute and several exchanges of states long.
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
