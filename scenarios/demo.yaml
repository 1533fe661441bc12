# What does a cluster notice when a server crashes, is forced out, leaves, or comes back?
#
# Five servers elect a leader. s3 is killed: its peers' probes go unanswered, so they suspect it,
# and mark it failed when it does not refute. An operator then runs force-leave on one server, and
# failed becomes left everywhere. s5 leaves gracefully, so it is marked left immediately and never
# suspected. Finally s3 restarts at its old address. Its peers list it as left; it refutes that with
# a higher incarnation and is alive again.
#
# `swimnomad demo` runs this file on real agents and narrates events as they happen. `swimnomad run
# demo --narrate` does the same in simulated time.
#
# The timings are LAN timings at double speed, so a crash is detected in about 3 s. The `local`
# profile probes just as often, but retransmits each message twice instead of four times. With five
# servers, gossip then often misses one, which learns from the next push/pull up to 30 s later.
#
# Try `profile: nomad` and `scale: 1` to see how long a real Nomad region would take.
#
# In the report: s3 goes from alive to suspect, failed, left and alive again, while s5 goes straight
# to left.
#
# Topic: crashes and restarts. Backends: all.
description: One server crashes and is forced to leave, another leaves, and the first rejoins.
adapt:
  min-nodes: 5
  because: a quorum must remain when two servers are gone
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
