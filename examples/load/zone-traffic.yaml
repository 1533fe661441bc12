# What does gossip between zones cost? (grafana/dskit, pull request 762)
#
# Every member relays every heartbeat to random peers, so two thirds of the bytes cross a zone. The
# settings are those of Mimir's Helm chart.
description: The traffic between three zones of 100 Mimir ingesters.
cluster:
  product: mimir
  zones: {zone-a: 100, zone-b: 100, zone-c: 100}
  start: converged
  overrides:
    heartbeat_period: 2m
    heartbeat_timeout: 10m
    num_tokens: 512
    compression_enabled: false
duration: 5m
