# swimnomad run reproduce/weeks/replace.yaml --skip-idle
description: For a week, an autoscaling group replaces a crashed node every two hours.
cluster: {nodes: 100, product: consul, start: converged}
duration: 7d
steps:
  - repeat:
      times: 84
      every: 2h
      steps: [{after: 1h, replace: {target: random, how: kill}}]
expect:
  - converged
  - flaps: 0
