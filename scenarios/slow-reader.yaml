# A server's process is starved of CPU. Does it get healthy nodes marked failed?
#
# Reproduces consul#1212 and the experiments in section 5 of the Lifeguard paper (Dadgar, Phillips
# and Currey, 2017): a node that is alive but slow. Every incoming packet and every timer on node-5
# is delayed by up to 2 s. It sends acks late, so its peers suspect it, and it reads their acks
# late, so it suspects them. Refutations are delayed too.
#
# Lifeguard handles this with local health: node-5 notices that its probes fail and extends its
# timeouts. No node, including node-5, marks a healthy node failed.
#
# Watch nodes 1 to 4 and 6 to 8. Try a delay of `{uniform: [0s, 6s]}`, then add
# `awareness_max_multiplier: 1` and `lha_suspicion: false`, and see how often node-5 itself is
# marked failed (`false_positives`).
#
# In the report: node-5 is suspected for most of the minute. Close calls shows how narrowly it
# refutes; in nearly half of all runs it is still marked failed.
#
# Topic: slow nodes and wrong clocks. Backends: all.
description: One of eight nodes is starved of CPU for a minute; no healthy node is marked failed.
adapt: {}
cluster:
  nodes: 8
  profile: lan
steps:
  - after: converged
    timeout: 60s
    starve: {target: node-5, delay: {uniform: [0s, 2s]}}
    id: hunger
  - after: 60s
    heal: hunger
    id: fed
expect:
  - status: {of: not of hunger, as: alive}
    always: true
    of: hunger
  - converged:
    within: bound
    of: fed
  - agree:
