# Nodes crash and restart all the time. Does the cluster converge again?
#
# As in a pool of spot machines, or with a faulty deployment: every 6 s a random node is killed, and
# it restarts 8 s later without its data. Messages about failures, returns and refutations overlap,
# and a node may die again before all others know of its return. Each return begins at incarnation 1
# while others remember more: the trap of mass-restart.yaml, again and again.
#
# Watch the time to convergence once the churn is over. Try `compat: upstream`.
#
# In the report: most deaths turn red above their lane five to six seconds after the kill, and each
# return begins with a refutation (▲). The cluster has converged when the last red is gone.
#
# Topic: crashes and restarts. Backends: all.
description: For a minute and a half nodes die and return at random; then all views agree.
cluster:
  nodes: 10
  profile: lan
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
