# Queries are asked while two of seven nodes are cut off, and after the heal. Which nodes reply?
#
# Serf gossips a query and collects replies for a few seconds. Unlike events, queries are not
# included in a push/pull, so partitioned nodes miss them. Each node retransmits a message only a
# few times, so a reachable node occasionally misses one too. A program that needs every reply must
# retry.
#
# Watch how often more than one query is needed. Try `times: 1`, and then `profile: local`, which
# has half as many retransmissions.
#
# In the report: the two sides mark each other failed. Some suspicions are still open when the
# partition ends; Close calls lists those that were refuted just in time.
#
# Topic: events, queries and keys. Backends: all.
description: During a partition only the near side replies to queries; afterwards all nodes do.
adapt: {}
cluster:
  nodes: 7
  profile: lan
  start: converged
steps:
  - after: 5s
    partition: {side: [node-6, node-7]}
    id: cut
  - id: during
    repeat: {times: 3, steps: [{query: {name: who-hears, target: node-1}}]}
  - heal: cut
    id: mended
  - id: afterwards
    after: converged
    repeat: {times: 3, steps: [{query: {name: who-hears-now, target: node-1, relay: 1}}]}
expect:
  - query-answered: {name: who-hears, by: not of cut}
    within: 15s
    of: during
  - query-answered: who-hears-now
    within: 15s
    of: afterwards
