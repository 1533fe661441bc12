# One zone of three drops 30% of its packets for two minutes. Is any node marked failed?
#
# Probes to and from the zone often go unanswered, so its nodes are suspected again and again.
# Indirect probes, the TCP fallback and refutations usually clear them in time.
#
# Try `transport: udp`: TCP then saves almost every probe, and only log warnings remain. Try
# `rate: 60%` to see flaps.
#
# In the report: many short suspicions, most of them on the lanes of az-c.
#
# Topic: bad networks. Backends: all.
description: One of three zones drops 30% of its UDP and TCP packets.
adapt: {}
cluster:
  zones: {az-a: 5, az-b: 5, az-c: 5}
  profile: lan
steps:
  - after: converged
    loss: {target: az-c, rate: 30%, transport: both, for: 2m}
expect:
  - flaps: 0
  - {converged: true, within: 60s}
