# Four servers pause for 15 s each, overlapping. Are the healthy ones marked failed too?
#
# A cascade: a hypervisor suspends its guests in turn, or a slow disk stalls one agent after the
# other. Each node that resumes finds its timers overdue and its probes unanswered, while the next
# one really is frozen. With plain SWIM it would suspect healthy nodes, frozen nodes would miss the
# refutations, and the damage would spread. Local health, and a suspicion timeout that shrinks only
# with confirmations, limit it to the nodes that are frozen.
#
# Watch that nodes 5 to 8 are never failed. In a cluster this small they refute in time even without
# Lifeguard: try the overrides of detached-node-without-lifeguard.yaml, then more nodes and loss.
#
# In the report: four frozen stretches overlap in the timeline, and above each the others turn from
# suspect to failed until that node resumes and refutes (▲). Nodes 5 to 8 are never suspected.
#
# Topic: slow nodes and wrong clocks. Backends: all.
description: Four nodes freeze for 15 s each, overlapping; the other four are never declared failed.
cluster:
  nodes: 8
  profile: lan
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
