# Four servers pause for 15 s each, overlapping. Are the healthy ones marked failed too?
#
# A hypervisor suspends its guests in turn, or a slow disk stalls one agent after another. Each node
# resumes with overdue timers and unanswered probes while the next one is paused. With plain SWIM it
# would suspect healthy nodes, paused nodes would miss the refutations, and the failures would
# cascade. Lifeguard's local health and confirmation-based suspicion timeout confine them to the
# paused nodes.
#
# Nodes 5 to 8 are never marked failed. In a cluster this small they refute in time even without
# Lifeguard: try the overrides from detached-node-without-lifeguard.yaml, then add nodes and loss.
#
# In the report: four overlapping pauses in the timeline. Each paused node goes from suspect to
# failed, then resumes and refutes (▲). Nodes 5 to 8 are never suspected.
#
# Topic: slow nodes and wrong clocks. Backends: all.
description: Four nodes pause for 15 s each, overlapping; the other four are never marked failed.
adapt:
  min-nodes: 8
  because: four nodes pause while four others are watched
cluster:
  nodes: 8
  profile: lan
  start: converged
steps:
  - after: converged
    timeout: 60s
    pause: node-1
    id: first
  - after: 8s
    pause: node-2
  - after: 7s
    resume: node-1
  - after: 1s
    pause: node-3
  - after: 7s
    resume: node-2
  - after: 1s
    pause: node-4
  - after: 7s
    resume: node-3
  - after: 8s
    resume: node-4
    id: last
expect:
  - status: {of: "node-[5-8]", as: alive}
    always: true
    of: first
  - converged:
    within: bound
    of: last
  - agree:
  - false-positives: 0
    always: true
