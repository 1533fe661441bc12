# Is this much CPU normal with 2,500 members, 300 bytes of metadata and a rejoin every minute?
# (hashicorp/memberlist#243)
#
# Every rejoin is a push/pull of the whole member list with each seed. The seeds answer all of them.
#
# The result has the bytes, but no CPU estimate, because that covers only UDP packets. To convert
# the bytes, use the cost of a push/pull under "CPU time" in docs/explanation/accuracy.md.
description: The load of 2,500 idle members that join three seeds again every minute.
cluster: {product: memberlist, nodes: 2500, metadata: 300B, rejoin: 1m, seeds: 3, start: converged}
duration: 10m
expect:
  - load: {bytes-per-second: 1000000}
