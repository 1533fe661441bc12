# A firewall blocks UDP to one node, and probes have no TCP fallback. Which nodes flap?
#
# Reproduces serf#283 as it was reported in 2015: the member fails, returns with the next push/pull
# or attempt to reconnect, both over TCP, and fails again, endlessly. A cycle of about 30 s in the
# log, Serf's reconnect interval, is a sign that TCP passes and UDP does not.
#
# udp-blocked.yaml shows the same firewall with the fallback, which is the default today.
#
# Watch the first two failures and the return between them; after the heal it stays alive. Try
# `stream_pings: true`: the step that waits for a failure never begins.
#
# In the report: node-6's lane turns red, green, and red again: a member that can be reached over
# TCP only.
#
# Topic: bad networks. Backends: sim.
description: A node without UDP and without the TCP fallback fails, returns and fails until it is healed.
cluster:
  nodes: 6
  profile: lan
  overrides: {stream_pings: false}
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
  - status: {of: [node-1, node-2, node-3, node-4, node-5], as: alive, seen-by: "node-[1-5]"}
    always: true
    of: firewall
  - converged:
    within: bound
    of: opened
  - agree:
  - false-positives: 0
    always: true
