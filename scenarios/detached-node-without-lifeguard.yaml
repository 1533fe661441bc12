# One node receives few packets, and Lifeguard is off. Which nodes are marked failed?
#
# Reproduces consul#5928 and consul#5567 as they were before Lifeguard. As in detached-node.yaml,
# node-20 sends normally but receives little. Without local health it probes and suspects at the
# full rate. Without long suspicion timeouts it marks peers failed within seconds, because it misses
# their refutations. Without the buddy system, suspects learn of a suspicion late. Each failure is
# gossiped, refuted and gossiped again. Eventually the healthy nodes mark node-20 failed too,
# because it hears of the suspicion too late to refute it.
#
# Each Lifeguard setting is one line under `overrides`. Watch how soon node-20 marks a healthy node
# failed, and how soon it is marked failed itself. Try enabling the settings one by one; with all of
# them on, the step that waits for its failure never completes.
#
# In the report: node-20 starts nearly every close call, and the suspects have about 5 s left,
# compared with 30 s in detached-node.yaml. At the end, node-20's own lane turns red.
#
# Topic: bad networks. Backends: sim.
description: A node with heavy inbound loss marks healthy peers failed, and is marked failed itself.
adapt: {}
cluster:
  nodes: 20
  profile: lan
  start: converged
  overrides:
    lha_probe: false
    lha_suspicion: false
    buddy: false
    awareness_max_multiplier: 1
steps:
  - after: 5s
    block: {target: node-20, transport: tcp}
    id: no-tcp
  - loss: {target: node-20, direction: in, rate: 80%}
    id: hard-of-hearing
  - after: {status: {of: node-20, as: failed, seen-by: node-1}}
    timeout: 120s
    heal:
    id: whole
expect:
  - converged:
    within: bound
    of: whole
  - agree:
