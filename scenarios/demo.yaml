# What does a cluster notice when a server crashes, is forced out, leaves, or comes back?
#
# Five servers elect a leader. s3 is killed without warning: probes go unanswered, so it becomes
# suspect, and failed because it does not refute that. An operator then tells one server that s3 will
# not come back, and failed becomes left everywhere. s5 leaves by itself: it announces that, so it is
# left at once and never suspect. At last s3 starts again at its old address. The others list it as
# left; it refutes that with a higher incarnation and is alive again.
#
# `swimnomad demo` runs this file on real agents and tells what happens as it happens. So does
# `swimnomad run demo --narrate` in virtual time.
#
# The timings are LAN timings at double pace: a crash is known after about 3 s. The profile `local`
# probes as often, but sends each message on only twice, not four times. With five servers gossip
# then often misses one of them, which learns from the next push/pull, up to 30 s later.
#
# Try `profile: nomad` and `scale: 1` to see how long servers of a real Nomad region would take.
#
# In the report: in the timeline s3 turns from alive to suspect, failed, left and alive again, while
# s5 turns to left at once.
#
# Topic: crashes and restarts. Backends: all.
description: A server crashes and is declared left, another one leaves, and the first comes back.
cluster:
  nodes: [s1, s2, s3, s4, s5]
  profile: lan
  scale: 0.5
  raft: true
steps:
  - after: peers
    timeout: 60s
    kill: s3
    id: crash
  - after: {status: {of: s3, as: failed}}
    timeout: 30s
    force-leave: {target: s3, by: s1}
    id: removal
  - after: {status: {of: s3, as: left}}
    timeout: 30s
    leave: s5
    id: farewell
  - after: {status: {of: s5, as: left}}
    timeout: 30s
    restart: s3
    id: return
expect:
  - detected:
    within: 30s
    of: crash
  - leader:
    within: 30s
    of: crash
  - leader:
    within: 30s
    of: farewell
  - status: {of: [s1, s2, s3, s4], as: alive}
    within: 30s
    of: return
  - converged:
    within: bound
    of: return
  - leader:
    within: 30s
    of: return
  - peers:
    within: bound
    of: return
  - false-positives: 0
    always: true
