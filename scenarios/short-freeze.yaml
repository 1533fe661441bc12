# A server pauses for a few seconds. How close does it come to being marked failed?
#
# A paused process answers no probes, so it looks dead. Its peers do not mark it failed immediately:
# they first suspect it, which gives it a few seconds to respond. Here it resumes in time, receives
# the suspicion, and refutes it by announcing that it is alive with a higher incarnation. Only the
# member itself may increase that number, so the refutation overrides the suspicion.
#
# Try a 12s pause: the suspicion expires first. node-3 is marked failed, refutes that when it
# resumes, and is alive again.
#
# In the report: the bar above node-3's lane grows to four suspicions and ends at the refutation
# (▲). Close calls shows how much time was left.
#
# Topic: slow nodes and wrong clocks. Backends: all.
description: One of five nodes pauses, is suspected, and refutes in time.
adapt: {}
cluster:
  nodes: 5
  profile: lan
  start: converged
steps:
  - after: 2s
    pause: node-3
    id: freeze
  - after: 4500ms
    resume: node-3
    id: thaw
expect:
  - status: {of: "*", as: alive}
    always: true
    of: freeze
  - converged:
    within: bound
    of: thaw
  - agree:
  - false-positives: 0
    always: true
