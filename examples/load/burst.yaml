# Why does a burst of broadcasts take minutes? (caio/foca#3)
#
# A member sends each update many times, and only about 20 kB per second in all. The sender alone
# needs minutes to send each of these updates once.
description: One of 100 members sends 5,000 updates at once.
cluster: {product: memberlist, nodes: 100, start: converged}
steps:
  - broadcast: {count: 5000, size: 500B, target: node-1}
expect:
  - {delivered: 99%, within: 10s}
