# Thirty nodes are restarted one at a time, 10 s apart. Is any of them marked failed?
#
# Each node leaves gracefully and is back 2 s later. A leave is gossiped a limited number of times,
# so a peer occasionally misses it and marks the node failed instead. The result lists each case.
#
# Try `batch: 5`, `wait: converged`, or `kill: {target: each, for: 2s}` as the only step.
#
# In the report: a staircase of short absences, one for each node.
#
# Topic: crashes and restarts. Backends: all.
description: Thirty nodes leave and restart in turn.
adapt: {rollouts: sample}
cluster: {nodes: 30, profile: lan}
steps:
  - after: converged
    rolling:
      wait: 10s
      steps:
        - leave: each
        - {after: 2s, restart: each}
expect:
  - {converged: true, within: 60s}
