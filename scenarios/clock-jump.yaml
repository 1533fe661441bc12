# A machine's clock jumps. Is any node marked failed?
#
# When a virtual machine resumes or a hypervisor corrects its guest's time, the clock that drives a
# node's timers can jump ahead by a minute. All of node-2's timers then fire at once: a probe sent a
# millisecond ago times out, suspicions expire, and dead members are reaped. Later, node-4's clock
# runs 10% fast for a while. It probes slightly more often with slightly shorter timeouts, which is
# harmless.
#
# One node's clock jump does not get another marked failed. At worst, node-2 briefly suspects its
# peers, and they refute.
#
# No status should change. Try a jump while node-5 is suspected, by pausing node-5 3 s earlier.
#
# In the report: the timeline shows only the two steps. No node is suspected, so there are no close
# calls.
#
# Topic: slow nodes and wrong clocks. Backends: sim.
description: One clock jumps by a minute and another runs fast; no node is marked failed.
adapt: {}
cluster:
  nodes: 6
  profile: lan
steps:
  - after: converged
    timeout: 60s
    skew: {target: node-2, jump: 60s}
    id: jump
  - after: 20s
    skew: {target: node-4, rate: 1.1, for: 60s}
    id: fast
  - after: 70s
    heal:
    id: later
expect:
  - status: {of: "*", as: alive}
    always: true
    of: jump
  - false-positives: 0
    always: true
  - converged:
    within: bound
    of: later
  - agree:
