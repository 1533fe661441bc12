# One node receives nothing for 20 s, then everything for 20 s, and so on. Which nodes fail?
#
# Reproduces figure 9 of the Rapid paper (Suresh et al., USENIX ATC 2018): 1% of the nodes
# intermittently lose all inbound packets, while their outbound packets arrive. Such a node never
# receives acks for its probes, so it suspects all of its peers. Whether they are marked failed
# depends on how soon they hear of the suspicion. In the paper, memberlist keeps flapping.
#
# Here the faulty node may be marked failed and recover, which is correct, but no healthy node marks
# another healthy node failed. A suspicion reaches the suspect in about a second, and it refutes
# long before the timeout. Only the faulty node misses the refutation.
#
# Watch which nodes mark which failed. Try `overrides: {suspicion_mult: 1, lha_suspicion: false}`.
#
# In the report: node-30's lane turns red during both outages. It starts the close calls of all
# other nodes, which refute with more than 10 s left.
#
# Topic: bad networks. Backends: all.
description: One of thirty nodes receives nothing for 20 s in every 40 s; its peers see each other as alive.
adapt: {}
cluster:
  nodes: 30
  profile: lan
  start: converged
steps:
  - after: 5s
    repeat:
      times: 2
      every: 40s
      steps:
        - block: {target: node-30, direction: in}
          id: deaf
        - after: 20s
          heal: deaf
    id: flapping
  - after: 1s
    heal:
    id: calm
expect:
  - status: {of: not of deaf, as: alive, seen-by: not of deaf}
    always: true
  - converged:
    within: bound
    of: calm
  - agree:
