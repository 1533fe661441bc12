# A server leaves over a bad link. Do the others hear of it before it stops?
#
# Reproduces consul#8435, where leaves spread too slowly. A leaving node gossips its intent and then
# its departure, waits briefly after each, and stops whether or not they were delivered. Peers that
# received neither mark it failed. Here the leaving node loses a third of its UDP packets, and the
# rest take 300 ms. The fix is to send each message more than the four times that the `lan` profile
# uses for up to nine members.
#
# Watch when the last peer marks node-4 left. Try it without `retransmit_mult`: in half of all
# seeds, a peer reports `failed`.
#
# In the report: node-4 is repeatedly suspected before it leaves, and refutes in time. Its lane then
# turns grey, not red.
#
# Topic: leaving and pruning. Backends: sim.
description: A node leaves over a slow, lossy link; all peers mark it left, never failed.
adapt: {}
cluster:
  nodes: 7
  profile: lan
  overrides: {retransmit_mult: 12}
steps:
  - after: converged
    timeout: 60s
    latency: {target: node-4, delay: 300ms}
    id: slow
  - loss: {target: node-4, rate: 33%}
    id: lossy
  - after: 10s
    leave: node-4
    id: farewell
expect:
  - status: {of: node-4, as: [alive, left]}
    always: true
    of: slow
  - status: {of: node-4, as: left}
    within: 10s
    of: farewell
  - converged:
  - agree:
  - false-positives: 0
    always: true
duration: 60s
