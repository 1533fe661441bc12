# A tenth of 5,000 machines is replaced, 10 at a time. Do the queues keep up?
#
# Run it with `--on model`. On `sim` it takes hours.
#
# Each replacement causes four messages: the old node's leave intent and dead message, and the new
# node's alive message and join intent. Every node has to gossip each of them 16 times. If the
# batches come faster than that, the intents pile up, and most peers take leaves for crashes.
#
# Try `swimnomad sweep replace-fleet --limit 'steps[0].rolling.batch=5..100' --report out`.
#
# In the report: two waves of stale entries for each batch, and an intent queue that stays short.
#
# Topic: storms in large pools. Backends: model.
description: A tenth of 5,000 machines is replaced in batches.
adapt:
cluster: {product: consul, zones: {old: 500, rest: 4500}, start: converged}
steps:
  - rolling: {target: old, batch: 10, wait: 10s, steps: [{replace: {target: each, how: leave}}]}
expect:
  - {converged: true, within: 10m}
  - false-positives: 0
  - stable-queues
  - leaves-taken-for-crashes: 1%
