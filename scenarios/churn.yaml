# Nodes crash and restart all the time. Does the cluster converge again?
#
# This resembles a pool of spot instances or a bad deployment: every 6 s a random node is killed,
# and it restarts 8 s later without its data. Failures, rejoins and refutations overlap, and a node
# may die again before all peers know that it is back. Each node restarts at incarnation 1 while its
# peers remember a higher one, which repeatedly triggers the problem in mass-restart.yaml.
#
# Watch the time to convergence after the churn ends. Try `compat: upstream`.
#
# In the report: most lanes turn red 5 to 6 s after the kill, and each restart is followed by a
# refutation (▲). The cluster has converged when no red remains.
#
# Topic: crashes and restarts. Backends: all.
description: Random nodes crash and restart for 90 s; then membership converges.
adapt: {}
cluster:
  nodes: 10
  profile: lan
  start: converged
steps:
  - after: converged
    timeout: 60s
    churn: {every: 6s, down: 8s, for: 90s, data: empty}
    id: churn
  - after: 100s
    heal:
    id: over
expect:
  - converged:
    within: bound
    of: over
  - agree:
  - false-positives: 0
    always: true
