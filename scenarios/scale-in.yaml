# 200 of 2,000 Consul agents leave at once. Does every peer see that they left on purpose?
#
# Run it with `--on model`. On `sim` it takes several minutes.
#
# A node that leaves first gossips Serf's leave intent, and then memberlist's dead message. A peer
# that gets the dead message without the intent marks the node `failed`. In a mass leave, the dead
# messages fill the packets, and the intents get only the space that is left (consul#9926). So a few
# peers take almost every leave for a crash, until a late intent or a push/pull corrects them.
#
# Try `--set 'steps[0].leave=random 20'`, which needs no backlog, or `random 500`.
#
# In the report: the intents drain only after the broadcasts have.
#
# Topic: storms in large pools. Backends: model.
description: 200 of 2,000 Consul agents leave at once, as in a scale-in.
adapt:
cluster: {product: consul, nodes: 2000, start: converged}
steps:
  - {at: 1s, leave: random 10%}
duration: 1m
expect:
  - {converged: true, within: 5m}
  - {false-positives: 0, at: 1m}
