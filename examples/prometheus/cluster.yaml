# swimnomad cluster up examples/prometheus/cluster.yaml --on sim
cluster:
  product: nomad
  nodes: 3
  clients: 1
