# One node pauses for 8 s every minute, as in a long garbage collection. Does it flap?
#
# With Consul's LAN timings and ten nodes, a suspicion that several peers confirm expires after 4 s.
# The paused node cannot refute it, so in most pauses every peer marks it failed until it resumes.
#
# Find a setting that survives the pause:
#
#   swimnomad sweep gc-pause --set cluster.overrides.suspicion_mult=2,4,10
#
# Add `flaps: 0` under `expect` to turn the question into a test.
#
# In the report: the pauses on the lane of node-3, most of them with a short failed period.
#
# Topic: slow nodes and wrong clocks. Backends: all.
description: One of ten nodes pauses for 8 s every minute.
adapt: {}
cluster: {nodes: 10, profile: lan}
steps:
  - after: converged
    pause: {target: node-3, for: 8s, every: 1m, times: 5}
expect:
  - {converged: true, within: 30s}
