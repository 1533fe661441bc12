# swimnomad run reproduce/weeks/restart.yaml --skip-idle
description: For a week, a node crashes and restarts every two hours. One node stays dead.
cluster: {nodes: 100, product: consul, start: converged}
duration: 7d
steps:
  - {kill: node-100, id: lost}
  - repeat:
      times: 84
      every: 2h
      steps: [{after: 1h, kill: random, id: crash}, {after: 10m, restart: of crash}]
expect:
  - {status: {of: node-100, as: none}, within: 73h, of: lost}
  - converged
  - flaps: 0
