# Three servers, one dies. Does the local health of the other two suffer?
#
# Reproduces memberlist pull request #350. A prober that gets no answer asks helpers, and counts the
# helpers that do not even say "it does not answer me either": then the fault may be its own, and
# its local health score rises, which makes it slower. With three servers there is exactly one
# helper. memberlist used to pick helpers by a limited number of random draws and missed the only
# one about once in forty rounds; so the score of a healthy server rose.
#
# Our selection looks at every member. Both survivors stay at health 0 while they probe and suspect
# the third and declare it failed.
#
# Try `profile: nomad`, the timings of real Nomad servers: the score rises all the same, because a
# helper says no after 3 s, 6 s into a round that ends after 5 s. Try to pause node-2 meanwhile.
#
# In the report: Messages shows the only helper saying that it gets no answer either (nack). Under
# Charts, both health scores stay at 0.
#
# Topic: crashes and restarts. Backends: sim.
description: One of three servers dies; the others declare it failed and keep a health score of 0.
cluster:
  nodes: 3
  profile: local
steps:
  - after: converged
    timeout: 60s
    kill: node-3
    id: crash
expect:
  - detected:
    within: 35s
    of: crash
  - health-score: 0
    always: true
    of: crash
  - converged:
    within: bound
    of: crash
  - agree:
  - false-positives: 0
    always: true
duration: 60s
