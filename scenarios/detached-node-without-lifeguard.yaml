# One node receives few packets, and Lifeguard is off. Which nodes are marked failed?
#
# Reproduces consul#5928 and consul#5567 as they were before Lifeguard: the same node-20 as in
# detached-node.yaml, which sends normally but receives little. Without local health it probes and
# suspects at full pace; without long suspicions it declares nodes failed within seconds, because it
# missed their refutations; without the buddy rule suspected nodes learn of it late. Each failure is
# gossiped, refuted, and gossiped again. In the end the healthy nodes declare node-20 failed as
# well, because it hears of the suspicion too late to refute it.
#
# Each Lifeguard setting is one line under `overrides`. Watch how soon node-20 declares a healthy
# node failed, and how soon it is declared failed itself. Try to turn the settings on again one by
# one; with all of them on, the step that waits for its failure is never done.
#
# In the report: nearly every close call begins with a suspicion by node-20, and the suspected nodes
# have about five seconds left, not half a minute as in detached-node.yaml. At the end node-20's own
# lane turns red.
#
# Topic: bad networks. Backends: sim.
description: A half-deaf node declares healthy ones failed, and is itself; after the heal all agree.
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
  - loss: {target: node-20, direction: in, share: 80%}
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
