# A machine's clock jumps. Is any node marked failed?
#
# A virtual machine is suspended and resumed, or a hypervisor corrects its guest: the clock from
# which a node takes its timeouts is a minute ahead at once. All timers of node-2 are due in one
# moment: the probe that was sent a millisecond ago has failed, suspicions have run out, dead
# members are old enough to be forgotten. Afterwards node-4's clock runs a tenth too fast for a
# while: it probes a little more often and waits a little less, which does no harm.
#
# No node is declared failed because another one's clock jumps: node-2 can at worst suspect the
# others for a moment, and they refute that.
#
# Watch that no status changes. Try a jump while node-5 is under suspicion: pause it 3 s before.
#
# In the report: nothing but the two steps in the timeline: nobody is even suspected, so there are
# no close calls.
#
# Topic: slow nodes and wrong clocks. Backends: sim.
description: One clock jumps by a minute, another runs fast; nobody is ever reported failed.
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
