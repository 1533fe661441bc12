# Sixty Mimir pods are replaced in a rollout. What does the operator see?
#
# A Deployment starts 15 new pods (maxSurge: 25%) and stops 15 old ones when the new ones are ready.
# Each pod has a new name and address. The old pods leave gracefully, so no pod is marked failed:
# the member count on /memberlist rises to 75 and falls back to 60, four times.
#
# The pods of a Deployment, such as queriers, are not in the ingesters' hash ring. Remove `ring: 0`
# to see why ingesters are not rolled like this: writes lose their quorum with each batch.
#
# Try `how: kill` with `within: 2m`, as when pods are killed before they leave: peers then keep each
# old pod for about 45 s before they mark it failed. Here a connection to a stopped pod is refused
# at once. If your network drops it instead, the logs also show "WriteTo failed" with a timeout.
#
# In the report: four blocks of grey rows, and no red.
#
# Topic: rollouts. Backends: sim.
description: Sixty Mimir pods are replaced in a rollout; none is marked failed.
adapt: {rollouts: batches}
cluster: {nodes: 60, product: mimir, start: converged, ring: 0}
steps:
  - at: 5s
    rolling:
      batch: 15
      wait: converged
      steps:
        - replace: {target: each, how: leave, overlap: 10s}
    id: rollout
expect:
  - {converged: true, within: 10s, of: rollout}
  - flaps: 0
