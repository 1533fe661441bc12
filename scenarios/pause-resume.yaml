# A server pauses, as in a long garbage collection, and resumes. Which nodes are marked failed?
#
# For the others a frozen process and a dead one look alike, and after a while they declare it
# failed. When it resumes, all its timers are overdue and a burst of datagrams waits for it. With
# plain SWIM it would now suspect all others, since its probes seem unanswered. Here its local
# health score shows that the fault may be its own, so it gives the others more time, learns that it
# is listed as failed, refutes that, and is alive again.
#
# In the report: node-3's lane turns red while it is frozen and it refutes (▲) when it resumes. Its
# health score, under Charts, rises for a moment; no other lane turns yellow.
#
# Topic: slow nodes and wrong clocks. Backends: all.
description: A node is paused until it is declared failed, then resumes; no other node fails.
cluster:
  nodes: 5
  profile: local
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
  - status: {of: [node-1, node-2, node-4, node-5], as: alive}
    always: true
    of: freeze
  - false-positives: 0
    always: true
  - agree:
