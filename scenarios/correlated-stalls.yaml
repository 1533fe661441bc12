# Half of the nodes stall at the same moment, repeatedly. Is any node marked failed?
#
# Reproduces dskit#1034: nodes that share a machine, a disk or a CPU quota stall together. For the
# running nodes, half of the indirect probes go unanswered too. The stalled nodes do not notice the
# time passing, so every peer seems late when they resume. These stalls are shorter than the
# suspicion timeout, so every suspect resumes in time to refute, and none should be marked failed.
#
# No status should change. Try stalls of 12 s: the stalled nodes are then correctly marked failed,
# but the running ones never are.
#
# In the report: six lanes pause together, five times. Close calls lists the suspected nodes; even
# the closest refutes with seconds to spare.
#
# Topic: slow nodes and wrong clocks. Backends: all.
description: Six of twelve nodes stall together for 3 s, five times; no node is marked failed.
adapt: {groups: ["node-[1-6]"]}
cluster:
  nodes: 12
  profile: lan
  start: converged
steps:
  - after: converged
    timeout: 60s
    repeat:
      times: 5
      every: 13s
      steps:
        - pause: "node-[1-6]"
        - after: 3s
          resume: "node-[1-6]"
    id: stalls
  - after: 1s
    heal:
    id: over
expect:
  - status: {of: "*", as: alive}
    always: true
    of: stalls
  - converged:
    within: bound
    of: over
  - agree:
  - false-positives: 0
    always: true
