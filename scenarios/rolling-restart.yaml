# Five servers are restarted in turn, waiting for convergence. Is any of them marked failed?
#
# This is the safe way to restart a cluster: each server leaves and restarts, and the next one waits
# until membership has converged. A server that leaves is `left`, never `failed`, so no alert fires.
# mass-restart.yaml shows what can go wrong otherwise.
#
# Normally no server is marked `failed`. In one run in 30 (seed 12 is one), a node misses a leave
# message, which also happens with real Serf agents. See leave-gracefully.yaml.
#
# Try `kill` instead of `leave`: most restarts are too quick to be noticed, but not all. Also try it
# without waiting for `converged`.
#
# In the report: a staircase of short grey periods, one for each server, and no red.
#
# Topic: crashes and restarts. Backends: all.
description: Five servers leave and rejoin in turn; none is marked failed.
adapt: {rollouts: sample}
cluster:
  nodes: 5
  profile: lan
steps:
  - after: converged
    timeout: 60s
    rolling:
      wait: converged
      timeout: 60s
      steps:
        - leave: each
        - {after: 2s, restart: each}
    id: last
expect:
  - status: {of: "*", as: [alive, left, none]}
    always: true
  - converged:
    within: bound
    of: last
  - agree:
  - false-positives: 0
    always: true
