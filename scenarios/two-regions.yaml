# Two regions, 80 ms apart, and the link between them breaks. Does each side stay stable?
#
# Servers in all regions share one gossip pool, so a probe may cross an ocean. Nomad's timings
# tolerate 80 ms and 1% loss without any suspicions. When the link fails, each region eventually
# marks the other region's servers failed, but none of its own.
#
# Watch how long detection and recovery take. Try `profile: local`, which is designed for a single
# machine, over the same link.
#
# In the report: no lane turns yellow before the partition. Each side then takes about 90 s to mark
# the other failed. Membership converges within seconds after the partition ends.
#
# Topic: bad networks. Backends: sim.
description: Two regions are partitioned until each marks the other failed, then reconnect.
adapt:
  min-nodes: 4
  because: each region needs two
cluster:
  regions: {europe: [eu-1, eu-2, eu-3], america: [us-1, us-2, us-3]}
  profile: nomad
  start: converged
network:
  links:
    - {between: [europe, america], latency: {normal: [80ms, 10ms]}, loss: 1%}
steps:
  - after: converged
    timeout: 60s
    event: quiet
    id: quiet
  - after: 120s
    partition: {side: europe, against: america}
    id: cut
  - after: {status: {of: "us-*", as: failed, seen-by: "eu-*"}}
    timeout: 300s
    event: one-side
  - after: {status: {of: "eu-*", as: failed, seen-by: "us-*"}}
    timeout: 300s
    event: other-side
  # A failure message still being gossiped would cross the restored link and apply until refuted.
  - after: 65s
    heal: cut
    id: mended
expect:
  - status: {of: "eu-*", as: alive, seen-by: "eu-*"}
    always: true
    of: quiet
  - status: {of: "us-*", as: alive, seen-by: "us-*"}
    always: true
    of: quiet
  - converged:
    within: bound
    of: mended
  - agree:
  - false-positives: 0
    always: true
