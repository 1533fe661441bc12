# Junk floods the gossip port. Is a crash still detected, and does any node flap?
#
# A port scanner, a misdirected log shipper, or an attacker: five hundred datagrams of random bytes
# a second for 20 s. Each is parsed, found invalid, counted and dropped; nothing that a stranger
# sends may stop a node or make it suspect others. A crash meanwhile is detected in the usual time.
#
# Watch the dropped messages in the journal, and the detection. Try `no-errors` as a check.
#
# In the report: Errors lists the first of the dropped datagrams. The death of node-5 looks like
# that in kill-one.yaml, and no other lane turns yellow.
#
# Topic: bad networks. Backends: all.
description: A node is flooded with junk while another one dies; only the dead one is declared failed.
cluster:
  nodes: 5
  profile: local
steps:
  - after: converged
    timeout: 60s
    flood: {target: node-1, rate: 500, size: 256, for: 20s}
    id: flood
  - after: 3s
    kill: node-5
    id: crash
expect:
  - detected:
    within: 35s
    of: crash
  - status: {of: "node-[1-4]", as: alive}
    always: true
    of: flood
  - converged:
    within: bound
    of: crash
  - agree:
  - false-positives: 0
    always: true
