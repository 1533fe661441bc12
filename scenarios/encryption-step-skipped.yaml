# Encryption is turned on without the second of three rolling restarts. Is any node marked failed?
#
# Yes. A restarted node rejects the plain text that the others still send, so the cluster splits in
# two, and the first nodes stay marked failed until nearly all have restarted.
#
# `encryption-rollout` has all three steps.
#
# In the report: in the last round, the lanes turn red one after another, and recover together.
#
# Topic: rollouts. Backends: sim.
description: Gossip encryption is turned on without the second of three rolling restarts.
adapt:
  min-nodes: 10
  max-nodes: 10
  because: its check is timed for the middle of their second rollout
cluster: {product: consul, nodes: 10, start: converged}
steps:
  - rolling:
      wait: 5s
      steps: [{kill: each}, {restart: {target: each, overrides: {encrypt: true, encrypt_verify_incoming: false, encrypt_verify_outgoing: false}}}]
  - rolling:
      wait: 5s
      steps: [{kill: each}, {restart: {target: each, overrides: {encrypt_verify_outgoing: true, encrypt_verify_incoming: true}}}]
expect:
  - {status: {of: node-1, as: failed, seen-by: node-10}, at: 75s}
  - {converged: true, within: 1m}
