# The same cut as in partition-heal.yaml, but three of the ten members are real Serf agents.
#
# Two of them are partitioned together with one swimnomad agent, and the third stays with the
# majority. Each side has both kinds of agent, which must agree on membership and reconnect. Serf
# agents follow only the rules of memberlist and Serf; swimnomad's stricter rules must interoperate.
#
# Requires the hosts backend and Debian's serf package:
#
#     swimnomad run hosts/partition-heal-with-serf --on hosts
#
# In the report: as in partition-heal.yaml, the "Who sees whom" matrix shows two green blocks during
# the partition, for both kinds of agent.
#
# Topic: bad networks. Backends: hosts.
description: Three nodes are partitioned from seven, then rejoin; three of the ten are real Serf agents.
cluster:
  nodes: [few-1, few-2, few-3, many-1, many-2, many-3, many-4, many-5, many-6, many-7]
  kind: {serf: [few-2, few-3, many-7]}
  profile: local
steps:
  - after: converged
    timeout: 60s
    partition: {side: few-*}
    id: cut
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
