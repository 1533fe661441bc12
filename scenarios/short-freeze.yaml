# A server pauses for a few seconds. How close does it come to being marked failed?
#
# A frozen process answers no probes, so to the others it looks dead. They do not declare it failed at
# once. First it is a suspect, and has a few seconds to say that it is alive. Here it resumes within
# that time. It reads what was said about it and refutes it: it announces itself as alive with a higher
# incarnation, a number that only the member itself may raise, so the news beats the suspicion.
#
# Try a pause of 12s: the suspicion runs out first. node-3 is then declared failed, refutes that when
# it resumes, and is alive again.
#
# In the report: the bar above node-3's lane grows to four suspicions and ends at the refutation (▲).
# Close calls says how much time was left.
#
# Topic: slow nodes and wrong clocks. Backends: all.
description: One of five nodes freezes, is suspected by the others, and refutes that in time.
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
