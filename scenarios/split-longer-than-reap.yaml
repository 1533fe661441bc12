# A partition outlasts the reaping of failed members. What brings the two sides together?
#
# Answers serf#605, "can serf recover a single cluster following a long network partition?". As long
# as a failed member is in the list, others try to reconnect to it, and one contact is enough to
# merge the two sides: see partition-heal.yaml. But a failed member is kept only for so long
# (`reconnect_timeout`, 24 h by default; here one minute), then it is reaped. From then on neither
# side knows the other one. Even after the heal there are two separate clusters, until a member of
# one joins a member of the other. Agents with retry-join do not help: they join once.
#
# Watch that nothing happens for a minute after the heal, and everything at once after the join. Try
# `reconnect_timeout: 10m`.
#
# In the report: who sees whom, after the heal: two green squares, and nothing between them until
# the join.
#
# Topic: bad networks. Backends: sim.
description: A partition outlasts the reaping of failed members; only a join merges the two sides.
cluster:
  nodes: 6
  profile: local
  overrides: {reconnect_timeout: 60s, reap_interval: 5s}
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
  # Twice the interval of reconnects, four times that of exchanges.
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
