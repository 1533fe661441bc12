# A firewall blocks UDP to one node, and probes have no TCP fallback. Which nodes flap?
#
# Reproduces serf#283 as reported in 2015: the member is marked failed, rejoins over TCP with the
# next push/pull or reconnect attempt, and is marked failed again, indefinitely. A cycle of about
# 30 s in the log (Serf's reconnect interval) suggests that TCP works and UDP does not.
#
# udp-blocked.yaml shows the same firewall with the fallback, which is the default today.
#
# Watch the first two failures and the rejoin between them. Once UDP is unblocked, the node stays
# alive. Try `stream_pings: true`: the step that waits for a failure never starts.
#
# In the report: node-6's lane turns red, green and red again, which is typical of a member that is
# reachable only over TCP.
#
# Topic: bad networks. Backends: sim.
description: Without the TCP fallback, a node whose UDP is blocked flaps until the block is removed.
adapt: {}
cluster:
  nodes: 6
  profile: lan
  overrides: {stream_pings: false}
  start: converged
steps:
  - after: converged
    timeout: 60s
    block: {target: node-6, transport: udp}
    id: firewall
  - after: {status: {of: node-6, as: failed, seen-by: node-1}}
    timeout: 60s
    event: failed-once
  - after: {status: {of: node-6, as: alive, seen-by: node-1}}
    timeout: 90s
    event: back
  - after: {status: {of: node-6, as: failed, seen-by: node-1}}
    timeout: 90s
    heal: firewall
    id: opened
expect:
  - status: {of: not of firewall, as: alive, seen-by: not of firewall}
    always: true
    of: firewall
  - converged:
    within: bound
    of: opened
  - agree:
  - false-positives: 0
    always: true
