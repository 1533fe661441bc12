# A server's process is starved of CPU. Does it get healthy nodes marked failed?
#
# Reproduces consul#1212 and the experiments of Lifeguard (Dadgar, Phillips and Currey, 2017),
# section 5: a node that is alive but slow. Whatever arrives at node-5, and each of its timers,
# waits for up to 2 s. Its acks come late, so others suspect it; the acks it waits for are read
# late, so it suspects the others. Refutations are delayed in the same way.
#
# Lifeguard's answer is local health: node-5 sees its probes fail, and gives the others more time.
# No node declares one of the others failed, not even node-5.
#
# Watch nodes 1 to 4 and 6 to 8. Try a delay of {uniform: [0s, 6s]}, then awareness_max_multiplier: 1
# and lha_suspicion: false on top, and see how often node-5 itself is failed (`false_positives`).
#
# In the report: node-5 is a suspect for most of the minute. Close calls says how little time its
# late answers left; in nearly half of all runs it is declared failed all the same.
#
# Topic: slow nodes and wrong clocks. Backends: all.
description: One of eight nodes is starved for a minute; no healthy node is declared failed.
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
  - status: {of: ["node-[1-4]", "node-[6-8]"], as: alive}
    always: true
    of: hunger
  - converged:
    within: bound
    of: fed
  - agree:
