# A firewall blocks TCP to one node. Is it marked failed, and can it rejoin after a restart?
#
# Reproduces serf#498: two agents logged "Push/Pull failed: i/o timeout" all day long, and yet each
# listed the other as alive. That is correct: probes and gossip use UDP, and a member that answers
# probes is alive. The member list does not show that push/pulls fail.
#
# But joins fail, too. node-6 is behind the firewall, restarts, and cannot join anybody by TCP; it
# stays alone until the port is opened. Crashes are detected as usual.
#
# Watch how long node-6 knows no other member. (Lists do not become equal: node-6 never hears of
# node-5.) Try `transport: udp` here: joins work, probing does not.
#
# In the report: a minute in which node-6 runs below and is failed above: it is back, but the others
# cannot learn of it.
#
# Topic: bad networks. Backends: all.
description: A node without TCP is seen alive and sees a death, but after a restart it cannot join.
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
