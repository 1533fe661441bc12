description: No two members disagree about a crashed node for more than 5 seconds.
modules: disagreement.py
cluster: {nodes: 10, profile: lan, start: converged}
steps:
  - {after: 5s, kill: node-3}
expect:
  - {agree-about: node-3, always: true, tolerate: 5s}
