description: With 10% packet loss, at most 20% of the peers ever list a running node as failed.
modules: accusers.py
cluster: {nodes: 10, profile: lan, start: converged}
steps:
  - {after: 5s, loss: {rate: 10%, for: 1m}}
expect:
  - {few-accusers: 20%, always: true}
