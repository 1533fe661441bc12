description: A script queries the Agent API, 30 seconds into the run.
cluster: {nodes: 3, start: converged}
steps:
  - {at: 10s, kill: node-3}
  - {at: 30s, run: python count_failed.py 1}
