# swimnomad run reproduce/weeks/pauses.yaml --skip-idle
description: For an hour, one of 100 nodes pauses every minute.
cluster: {nodes: 100, product: consul, start: converged}
duration: 1h
steps:
  - {at: 10s, pause: {target: random, for: 8s, every: 1m}}
