# The network is partitioned and heals. Do both sides find each other again by themselves?
#
# During the partition, each side marks the other failed. Recovery needs no operator. Failed members
# stay in the list: memberlist keeps gossiping to recently failed ones, and Serf periodically tries
# to reconnect. The first contact triggers a push/pull. Each member learns that it is listed as
# failed and refutes that with a higher incarnation, and membership converges.
#
# The measured time is compared with a bound computed from the profile; see `within: bound`.
#
# In the report: during the partition, the "Who sees whom" matrix has two green blocks and is red
# elsewhere. In the timeline, the side with three nodes takes longer to mark the other side failed
# than the side with seven.
#
# Topic: bad networks. Backends: all.
description: Three nodes are partitioned from seven for long enough to be marked failed, then rejoin.
adapt:
  min-nodes: 4
  because: each side needs two
  waits: gossip
cluster:
  nodes: [few-1, few-2, few-3, many-1, many-2, many-3, many-4, many-5, many-6, many-7]
  profile: local
  start: converged
steps:
  - after: converged
    timeout: 60s
    partition: {side: few-*}
    id: cut
  # By then each side has marked the other failed.
  - after: 75s
    heal: cut
    id: mended
expect:
  - status: {of: few-*, as: failed, seen-by: many-*}
    within: 75s
    of: cut
  - status: {of: many-*, as: failed, seen-by: few-*}
    within: 75s
    of: cut
  # Nodes on the same side keep seeing each other as alive.
  - status: {of: few-*, as: alive, seen-by: few-*}
    always: true
    of: cut
  - converged:
    within: bound
    of: mended
  - agree:
  - false-positives: 0
    always: true
