# Encryption is turned on in a live cluster, in three rolling restarts. Is any node marked failed?
#
# No, because in each round old and new nodes can still read each other's packets. First all nodes
# get the key but send plain text, then they encrypt but still accept plain text, and finally they
# reject it. If a step is skipped, nodes are marked failed: see `encryption-step-skipped`.
#
# Each restart is over long before a suspicion can expire, so no peer notices the kill.
#
# In the report: each node's lane has three restarts, and never turns red.
#
# Topic: rollouts. Backends: sim.
description: Gossip encryption is turned on in three rolling restarts.
adapt: {rollouts: batches}
cluster: {product: consul, nodes: 10, start: converged}
steps:
  - rolling:
      wait: 5s
      steps: [{kill: each}, {restart: {target: each, overrides: {encrypt: true, encrypt_verify_incoming: false, encrypt_verify_outgoing: false}}}]
  - rolling:
      wait: 5s
      steps: [{kill: each}, {restart: {target: each, overrides: {encrypt_verify_outgoing: true}}}]
  - rolling:
      wait: 5s
      steps: [{kill: each}, {restart: {target: each, overrides: {encrypt_verify_incoming: true}}}]
expect: [{flaps: 0}, {converged: }]
