# No packets get through for 8 s, for all nodes at once. Is any node marked failed?
#
# Reproduces istio#60955 and dskit#1034: while endpoints change, the proxies of a service mesh accept
# connections that they cannot complete. Probes, indirect probes and the TCP fallback fail together,
# so a helper is no second opinion. What saves the members is time: with `suspicion_mult` 8 a
# suspicion lasts 8 to 48 s, the longer the fewer others confirm it.
#
# Watch that every member is suspected, and none is failed. Try 4, the profile's own: now and then
# somebody is failed. Then try 9: nearly everybody is. memberlist waits for two confirmations less
# than the setting says, and for none if eight nodes cannot give so many; then the shortest time
# counts, and 9 s are over before the accused have heard of it. Try `packets: late`, too.
#
# In the report: the stalls are bands across all lanes. Close calls shows how much time was left.
#
# Topic: bad networks. Backends: all.
description: The network of eight nodes stalls for 8 s, three times; nobody is reported as failed.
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
