description: Acme's upgrade always leaves enough replicas.
cluster: {nodes: 5, product: acme, start: converged}
steps:
  - bounce: "*"
expect:
  # A node that has just restarted knows only itself.
  - {enough-replicas: 4, always: true, tolerate: 1s}
