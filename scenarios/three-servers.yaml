# Three servers, one dies. Does the local health of the other two suffer?
#
# Reproduces memberlist pull request #350. When a direct probe fails, the prober asks other members
# to probe indirectly and counts the missing nacks. A missing nack suggests a local problem, so the
# prober's health score rises and it slows down. With three servers, there is exactly one member to
# ask. memberlist used to select it with a limited number of random tries, and missed it in about
# one round in forty, which raised a healthy server's score.
#
# swimnomad considers every member. Both survivors keep a health score of 0 while they probe the
# third server, suspect it and mark it failed.
#
# Try `profile: nomad`, the timings of real Nomad servers. The score then rises anyway, because the
# nack is sent after 3 s, which is 6 s into a 5 s round. Also try pausing node-2 during detection.
#
# In the report: Messages shows the nack for the only indirect probe. Under Charts, both health
# scores stay at 0.
#
# Topic: crashes and restarts. Backends: sim.
description: One of three servers crashes; the others mark it failed and keep a health score of 0.
adapt: {}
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
