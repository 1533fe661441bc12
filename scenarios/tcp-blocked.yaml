# A firewall blocks TCP to one node. Is it marked failed, and can it rejoin after a restart?
#
# Reproduces serf#498: two agents logged "Push/Pull failed: i/o timeout" all day, yet each listed
# the other as alive. That is correct, because probes and gossip use UDP, and a member that answers
# probes is alive. Failing push/pulls are not visible in the member list.
#
# Joins do fail, however. node-6 restarts behind the firewall, cannot join over TCP, and stays alone
# until the port is opened. Crashes are detected as usual.
#
# Watch how long node-6 has no peers. (The lists never become identical, because node-6 never hears
# of node-5.) Try `transport: udp`: joins then work, but UDP probes do not.
#
# In the report: for a minute node-6 is running but listed as failed, because it cannot tell its
# peers that it is back.
#
# Topic: bad networks. Backends: all.
description: A node without TCP stays alive and detects a crash, but cannot rejoin after a restart.
adapt: {waits: gossip}
cluster:
  nodes: 6
  profile: local
steps:
  - after: converged
    timeout: 60s
    block: {target: node-6, transport: tcp}
    id: firewall
  - after: 60s
    kill: node-5
    id: crash
  - after: 60s
    kill: node-6
    id: stopped
  - after: {status: {of: node-6, as: failed}}
    timeout: 60s
    restart: {target: node-6, data: empty}
    id: restarted
  - after: 60s
    heal: firewall
    id: opened
expect:
  - status: {of: node-6, as: alive}
    at: 110s
  - detected: node-5
    within: 35s
    of: crash
  - converged:
    within: bound
    of: opened
  - false-positives: 0
    always: true
