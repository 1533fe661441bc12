# One server crashes. How long until all peers know?
#
# A member that is killed cannot send a leave message. Some other member happens to probe it, gets
# no answer, asks helpers, and then suspects it: a suspicion gives the suspected member time to
# refute. Only if it does not is it declared failed. So detection takes a probe round or two plus
# the suspicion timeout: with the profile `local` and five nodes the minimum is 3 s, the maximum 18
# s, and what you see is in between, because each confirmation by another member shortens the
# suspicion. Now and then one member misses the message (`local` sends each one only twice) and
# learns of the failure from the next push/pull, up to 15 s later.
#
# Try `profile: nomad` to see why an operator of real Nomad servers waits for half a minute and more.
#
# In the report: Messages shows the ping that got no answer, the helpers that were asked, and the
# suspicion as it spreads. In the timeline the others turn from suspect to failed almost together.
#
# Topic: crashes and restarts. Backends: all.
description: Five servers, one is killed; all others report it failed, and nobody else.
cluster:
  nodes: 5
  profile: local
steps:
  - after: {converged}
    timeout: 60s
    kill: random
    id: crash
expect:
  - detected:
    within: 35s
    of: crash
  - converged:
    within: bound
    of: crash
  - agree:
  - false-positives: 0
    always: true
