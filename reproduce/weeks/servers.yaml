# swimnomad run reproduce/weeks/servers.yaml --skip-idle
description: For a week, a node restarts every two hours, and the leader crashes once a day.
cluster: {nodes: 100, servers: 5, product: consul, start: converged}
duration: 7d
steps:
  - {at: 1h, kill: {target: random, for: 1m, every: 2h}}
  - {at: 12h, kill: {target: leader, for: 10m, every: 1d}}
expect: [converged, leader, peers, {flaps: 0}]
