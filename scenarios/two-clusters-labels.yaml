# A machine moves between two clusters that have different labels. Do they stay separate?
#
# As in two-clusters-merge.yaml (memberlist#241, mimir#6187) the machine of a-3 dies and is given to
# the other cluster, with the same address and without data. But here each cluster has a label. It
# stands before everything that a node sends, and a node with another one, or none, drops the packet
# or closes the connection. Memberlist has labels for this case.
#
# a-1 and a-2 keep a-3 as failed, for three days as Nomad's servers do. All that time they try to
# reconnect to its old address now and then, and are refused. The other cluster has a new member and
# never learns of them.
#
# Watch the member lists: no list has members of both clusters. Try it without the keys `labels` and
# `label`: all six are one cluster from the start. two-clusters-merge.yaml shows how two separate
# clusters merge.
#
# In the report: who sees whom has two green squares that never touch. a-3 is failed for its old
# cluster and alive for the new one.
#
# Topic: names and neighbouring clusters. Backends: all.
description: A machine moves from one cluster to another at its old address, and both stay apart.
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
