# How fast can 8,000 Consul agents be replaced? docs/how-to/replace-nodes.md explains this file.
#
#   swimnomad sweep examples/fleet/fleet.yaml --limit 'steps[0].replace.rate=0.1..10'
description: The agents of a Consul datacenter are replaced at a steady rate.
cluster:
  product: consul
  zones: {az-a: 2667, az-b: 2667, az-c: 2666}
  servers: 5
  start: converged
  name-length: 60
  tags: {env: production, team: payments}
  groups:
    spot: {nodes: 20%, tags: {lifecycle: spot}}
    small: {nodes: 300, cpu: 2%}
network:
  latency: 0.3ms
  links:
    - {between: [az-a, az-b], latency: 1ms}
    - {between: [az-a, az-c], latency: 1ms}
    - {between: [az-b, az-c], latency: 1ms}
steps:
  - replace: {target: clients, rate: 0.33, for: 2m}
expect:
  - leaves-taken-for-crashes: 1%
  - false-positives: 0
duration: 4m
