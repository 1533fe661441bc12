# How often does an update miss a peer, which then notifies twice? (prometheus/alertmanager#1387)
#
# The second Alertmanager waits 15 s for the first one's entry in the notification log. An entry
# that gossip has missed arrives only with the next push/pull, up to a minute later.
description: The notification log of four Alertmanagers reaches each peer within 15 s.
cluster: {product: alertmanager, nodes: 4, start: converged}
steps:
  - broadcast: {rate: 1, size: 200B, keys: 100, for: 30m}
expect:
  - {delivered: 100%, within: 15s}
