# Is a rollout by zones safe, is the loss of a zone, and what does gossip cost?
#
# The Helm values give the product, the 204 members, their zones and their rings. The check asks the
# nodes in the two zones that remain, since the third one cannot reach a quorum while it is cut off.
description: Mimir's ingesters restart zone by zone, and then a zone is cut off.
cluster: {config: values/mimir.yaml, replay-time: 30s, start: converged}
steps:
  - rollout: {target: ingester, by-zone: true, batch: 50, how: leave, ready: ring}
  - {after: 30s, partition: {side: zone-c, for: 2m}}
expect:
  - ring-quorum: {seen-by: [zone-a, zone-b]}
