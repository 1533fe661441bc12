# Half of the nodes stall at the same moment, repeatedly. Is any node marked failed?
#
# Reproduces dskit#1034, correlated stalls: nodes that share a machine, a disk or a CPU quota stall
# together. For the running nodes, half of the helpers of an indirect probe do not answer either.
# For the stalled ones no time has passed, so all others seem late when they resume. The stalls here
# are shorter than a suspicion, so every suspected node resumes in time to refute, and none should
# be declared failed.
#
# Watch that the status of no node changes. Try stalls of 12 s: then the stalled nodes are declared
# failed, correctly, but never a running one.
#
# In the report: six lanes freeze together, five times. Close calls lists who was suspected
# meanwhile; even the closest refutes with seconds left.
#
# Topic: slow nodes and wrong clocks. Backends: all.
description: Six of twelve nodes stall together for 3 s, five times; nobody is ever reported failed.
cluster:
  nodes: 12
  profile: lan
steps:
  - after: converged
    timeout: 60s
    repeat:
      times: 5
      every: 13s
      steps:
        - pause: "node-[1-6]"
        - after: 3s
          resume: "node-[1-6]"
    id: stalls
  - after: 1s
    heal:
    id: over
expect:
  - status: {of: "*", as: alive}
    always: true
    of: stalls
  - converged:
    within: bound
    of: over
  - agree:
  - false-positives: 0
    always: true
