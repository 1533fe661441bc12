cluster: {nodes: 3, clients: 2, product: nomad}
steps:
  - {at: 20s, pause: {target: client-1, for: 25s}}
