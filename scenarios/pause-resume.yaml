# A server pauses, as in a long garbage collection, and resumes. Which nodes are marked failed?
#
# Peers cannot distinguish a paused process from a dead one, so they eventually mark it failed. When
# it resumes, all its timers are overdue and a backlog of packets is waiting. With plain SWIM it
# would suspect its peers, because its probes appear unanswered. Here its local health score
# indicates that the problem may be its own, so it extends its timeouts. It learns that it is listed
# as failed, refutes that, and is alive again.
#
# In the report: node-3's lane turns red during the pause, and it refutes (▲) when it resumes. Its
# health score, under Charts, rises briefly. No other lane turns yellow.
#
# Topic: slow nodes and wrong clocks. Backends: all.
description: A node is paused until it is marked failed, then resumes; no other node is marked failed.
adapt: {}
cluster:
  nodes: 5
  profile: local
  start: converged
steps:
  - after: converged
    timeout: 60s
    pause: node-3
    id: freeze
  - after: {status: {of: node-3, as: failed}}
    timeout: 60s
    resume: node-3
    id: thaw
expect:
  - status: {of: node-3, as: failed}
    within: 30s
    of: freeze
  - converged:
    within: bound
    of: thaw
  - status: {of: not of freeze, as: alive}
    always: true
    of: freeze
  - false-positives: 0
    always: true
  - agree:
