# Can 2,000 members of plain memberlist carry 50 updates of 300 bytes per second?
#
# With the default settings they cannot. docs/how-to/load.md finds settings with which they can.
description: A pool of 2,000 members carries 50 updates per second.
cluster: {product: memberlist, nodes: 2000, metadata: 200B, state: 1MB, start: converged}
steps:
  - broadcast: {rate: 50, size: 300B, for: 5m}
expect:
  - {delivered: 99%, within: 2s}
  - stable-queues
