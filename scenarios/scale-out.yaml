# 500 agents join a pool of 5,000 at once. How long until every node lists all of them?
#
# Run it with `--on model`. On `sim` it takes an estimated 35 minutes.
#
# Every node has to gossip an alive message for each new node 16 times, and a packet holds only a
# few of them. Each new node also queues an alive message for every member that it learns of, which
# no peer needs. Its packets stay full for many minutes, and its join intent waits behind them.
#
# Try `--set steps[0].start=50`, or `--set cluster.overrides.gossip_interval=100ms`.
#
# In the report: the stale entries disappear while the new nodes' queues are still full.
#
# Topic: storms in large pools. Backends: model.
description: 500 agents join a pool of 5,000 at once.
adapt:
  min-nodes: 500
  because: it adds 500
cluster: {product: consul, nodes: 5000, start: converged}
steps:
  - {at: 1s, start: 500}
expect:
  - {converged: true, within: 10m}
  - false-positives: 0
