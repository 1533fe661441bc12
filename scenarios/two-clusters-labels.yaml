# A machine moves between two clusters that have different labels. Do they stay separate?
#
# As in two-clusters-merge.yaml (memberlist#241, mimir#6187), a-3 crashes and its machine is
# reassigned to the other cluster, with the same address and no data. Here, however, each cluster
# has a label, which memberlist provides for this purpose. The label prefixes everything that a node
# sends, and a node with a different label or none drops the packet or closes the connection.
#
# a-1 and a-2 list a-3 as failed for three days, as Nomad servers do. They periodically try to
# reconnect to its old address and are rejected. The other cluster gains a member and never learns
# of them.
#
# No member list should contain members of both clusters. Try removing the `labels` and `label`
# keys: all six nodes then form one cluster from the start. two-clusters-merge.yaml shows how two
# separate clusters merge.
#
# In the report: the "Who sees whom" matrix has two green blocks that never merge. a-3 is failed in
# its old cluster and alive in the new one.
#
# Topic: names and neighbouring clusters. Backends: all.
description: A machine moves to another cluster and keeps its address; labels keep the clusters separate.
adapt:
  min-nodes: 6
  because: each cluster starts with three
cluster:
  nodes: [a-1, a-2, a-3, b-1, b-2, b-3]
  profile: local
  labels: {red: a-*, blue: b-*}
steps:
  - after: converged
    timeout: 60s
    kill: a-3
    id: crash
  - after: {status: {of: a-3, as: failed, seen-by: [a-1, a-2]}}
    timeout: 60s
    restart: {target: a-3, data: empty, label: blue}
    id: moved
duration: 3m
expect:
  - status: {of: [b-1, b-2, b-3], as: none, seen-by: [a-1, a-2]}
    always: true
  - status: {of: [a-1, a-2], as: none, seen-by: [b-1, b-2, b-3]}
    always: true
  - status: {of: [a-1, a-2], as: none, seen-by: a-3}
    always: true
    of: moved
  - status: {of: a-3, as: alive, seen-by: "b-*"}
    within: 20s
    of: moved
  - status: {of: a-3, as: failed, seen-by: [a-1, a-2]}
    always: true
    of: moved
  - converged:
  - agree:
