# No packets get through for 8 s, for all nodes at once. Is any node marked failed?
#
# Reproduces istio#60955 and dskit#1034: while endpoints change, a service mesh's proxies accept
# connections that they cannot complete. Direct probes, indirect probes and the TCP fallback all
# fail together, so only the suspicion timeout protects the members. With `suspicion_mult` 8 it is 8
# to 48 s, depending on the number of confirmations.
#
# Every member is suspected, and none is marked failed. Try the profile's default of 4: a node is
# occasionally marked failed. Then try 9: nearly all are. memberlist expects `suspicion_mult` - 2
# confirmations, or none if the cluster is too small to supply that many. The minimum timeout then
# applies, and its 9 s pass before the suspects hear of it. Also try `packets: late`.
#
# In the report: the stalls are bands across all lanes. Close calls shows how much time was left.
#
# Topic: bad networks. Backends: all.
description: The network stalls for 8 s, three times; none of the eight nodes is marked failed.
adapt: {}
cluster:
  nodes: 8
  profile: lan
  overrides: {suspicion_mult: 8}
steps:
  - after: converged
    timeout: 60s
    repeat:
      times: 3
      every: 40s
      steps:
        - stall: 8s
    id: stalls
expect:
  - false-positives: 0
    always: true
  - converged:
