# Packet loss, latency, two crashes and a partition, on one running region of any size:
#
#   swimnomad run examples/compose/bad-day.yaml --attach .
description: The leader and a client crash on a bad network, and then a follower is partitioned.
steps:
  - loss: {rate: 2%, for: 20s}
  - latency: {delay: 10ms, for: 20s}
  - write: {rate: 2, for: 30s}
  - kill: c1
  - kill: leader
    id: crash
  - after: 10s
    restart: [of crash, c1]
  - after: peers
    partition: {side: follower}
  - after: 10s
    heal:
    id: healed
expect:
  - {leader: true, within: 20s, of: crash}
  - {converged: true, within: bound, of: healed}
  - no-lost-writes:
