# One zone of three is isolated for two minutes. How long does the cluster take to recover?
#
# Both sides mark each other failed, which is expected and is not counted as flapping. After 30 s
# they stop gossiping to each other, so recovery waits for Serf's next reconnect attempt.
#
# Try `overrides: {reconnect_interval: 5s}` under `cluster`.
#
# In the report: the matrix splits into two blocks, and merges again after the partition ends.
#
# Topic: bad networks. Backends: all.
description: One of three zones is partitioned from the others for two minutes.
adapt: {waits: gossip}
cluster:
  zones: {az-a: 5, az-b: 5, az-c: 5}
  profile: lan
  start: converged
steps:
  - after: converged
    partition: {side: az-c, for: 2m}
expect:
  - {detected: true, within: 2m}
  - {converged: true, within: bound}
