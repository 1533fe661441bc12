# Five servers are restarted in turn, waiting for convergence. Is any of them marked failed?
#
# The proper way to restart a cluster: a server leaves, is started again, and only when all agree
# again does the next one go. A server that leaves is `left`, never `failed`, so there is no alert.
# mass-restart.yaml shows how it can go wrong.
#
# Watch that no status is ever `failed`; but for one run in twenty-five (seed 35 is one), in which
# some node misses a leave message, as happens among real Serf agents. leave-gracefully.yaml has
# more on that.
#
# Try `kill` in place of `leave`: most restarts are too quick to be noticed, but not all. Try it
# without waiting for `converged`.
#
# In the report: a staircase of short grey stretches, one for each server, and no red.
#
# Topic: crashes and restarts. Backends: all.
description: Five servers leave and return in turn; none is ever reported failed.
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
