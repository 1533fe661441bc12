# A firewall drops all UDP to one node for two minutes. What does the operator see?
#
# Every probe to or from the node fails over UDP and succeeds over TCP, so the node stays alive.
# The only symptom is the warning "Was able to connect to NODE over TCP but UDP probes failed".
#
# udp-blocked.yaml shows what the node misses, and udp-blocked-flapping.yaml what happens without
# the TCP fallback.
#
# In the report: the fault on the lane of node-3, and no suspicions.
#
# Topic: bad networks. Backends: all.
description: UDP to one of five nodes is blocked for two minutes.
adapt: {}
cluster: {nodes: 5, profile: lan}
steps:
  - after: converged
    block: {target: node-3, transport: udp, direction: in, for: 2m}
expect:
  - flaps: 0
  - converged
