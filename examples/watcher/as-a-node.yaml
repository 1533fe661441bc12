# The unchanged watcher runs as a node beside three servers. The `python` on PATH needs httpx.
# On `sim`, the watcher's log has the page:
#   swimnomad run examples/watcher/as-a-node.yaml --allow-commands --logs logs
cluster:
  product: nomad
  raft: true
  start: ready
  nodes: [s1, s2, s3, watcher]
  programs:
    watcher:
      command: [python, watcher.py, "3", "http://s1:4646", "http://s2:4646", "http://s3:4646"]
  kind: {watcher: [watcher]}
steps:
  - api-fault: {target: s1, status: 500}
  - {at: 5s, kill: s3}
expect:
  - {status: {of: s3, as: left}, within: 90s}
duration: 90s
