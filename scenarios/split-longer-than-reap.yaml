# A partition outlasts the reaping of failed members. What brings the two sides together?
#
# Answers serf#605, "can serf recover a single cluster following a long network partition?". Nodes
# try to reconnect to any failed member that is still in their list, and one contact merges the two
# sides (see partition-heal.yaml). But a failed member is reaped after `reconnect_timeout` (24 h by
# default, one minute here), and from then on neither side knows the other. They remain separate
# clusters after the partition ends, until a member of one joins the other. retry-join does not
# help, because it stops after the first successful join.
#
# Nothing happens for a minute after the partition ends; the join then merges the sides immediately.
# Try `reconnect_timeout: 10m`.
#
# In the report: after the partition ends, the "Who sees whom" matrix shows two separate green
# blocks until the join.
#
# Topic: bad networks. Backends: sim.
description: A partition outlasts the reaping of failed members; only a join merges the two sides.
adapt:
  min-nodes: 6
  because: each side has three observers
  groups: [[node-4, node-5, node-6], [node-1, node-2, node-3], node-4]
cluster:
  nodes: 6
  profile: local
  overrides: {reconnect_timeout: 60s, reap_interval: 5s}
  start: converged
steps:
  - after: converged
    timeout: 60s
    partition: {side: [node-1, node-2, node-3], against: [node-4, node-5, node-6]}
    id: cut
  - after: {status: {of: [node-4, node-5, node-6], as: none, seen-by: [node-1, node-2, node-3]}}
    timeout: 180s
    event: forgotten-by-one-half
  - after: {status: {of: [node-1, node-2, node-3], as: none, seen-by: [node-4, node-5, node-6]}}
    timeout: 60s
    heal: cut
    id: mended
  # Two reconnect intervals, or four push/pull intervals.
  - after: 60s
    event: still-two
    id: waited
  - after: 1s
    join: {target: node-1, to: node-4}
    id: joined
expect:
  - status: {of: [node-4, node-5, node-6], as: none, seen-by: [node-1, node-2, node-3]}
    within: 100ms
    of: waited
  - status: {of: [node-1, node-2, node-3], as: none, seen-by: [node-4, node-5, node-6]}
    within: 100ms
    of: waited
  - converged:
    within: bound
    of: joined
  - agree:
  - false-positives: 0
    always: true
