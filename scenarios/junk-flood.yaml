# Junk floods the gossip port. Is a crash still detected, and does any node flap?
#
# A port scanner, a misdirected log shipper or an attacker sends 500 UDP packets of random bytes per
# second for 20 s. Each one is parsed, rejected, counted and dropped. Invalid input must never stop
# a node or make it suspect its peers. A crash during the flood is detected in the usual time.
#
# Watch the dropped messages in the journal, and the detection time. Try the `no-errors` check.
#
# In the report: Errors lists the first dropped packets. node-5's crash looks the same as in
# kill-one.yaml, and no other lane turns yellow.
#
# Topic: bad networks. Backends: all.
description: One node is flooded with junk while another crashes; only the crashed one is marked failed.
adapt:
  min-nodes: 5
  because: node-5 crashes while four others are watched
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
