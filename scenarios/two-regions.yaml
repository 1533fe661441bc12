# Two regions, 80 ms apart, and the link between them breaks. Does each side stay stable?
#
# Servers of all regions share one gossip pool, so a probe may cross an ocean. 80 ms and 1 % loss
# are no problem for the timings of real Nomad servers: no node is suspected. When the link breaks,
# each region declares the other one failed after a while, and none of its own servers.
#
# Watch how long the other region takes to be failed, and how soon all views agree again. Try
# `profile: local`, made for one machine, over the same link.
#
# In the report: no lane turns yellow before the cut. After it each side needs about a minute and a
# half to declare the other failed. After the heal all views agree within seconds.
#
# Topic: bad networks. Backends: sim.
description: Two regions are partitioned until each has declared the other failed, and find each other again.
cluster:
  regions: {europe: [eu-1, eu-2, eu-3], america: [us-1, us-2, us-3]}
  profile: nomad
network:
  links:
    - {between: [europe, america], latency: {normal: [80ms, 10ms]}, loss: 1%}
steps:
  - after: converged
    timeout: 60s
    event: quiet
    id: quiet
  - after: 120s
    partition: {side: europe, against: america}
    id: cut
  - after: {status: {of: "us-*", as: failed, seen-by: "eu-*"}}
    timeout: 300s
    event: one-side
  - after: {status: {of: "eu-*", as: failed, seen-by: "us-*"}}
    timeout: 300s
    event: other-side
  # A verdict still on its way would cross the mended line and be believed until it is contradicted.
  - after: 65s
    heal: cut
    id: mended
expect:
  - status: {of: "eu-*", as: alive, seen-by: "eu-*"}
    always: true
    of: quiet
  - status: {of: "us-*", as: alive, seen-by: "us-*"}
    always: true
    of: quiet
  - converged:
    within: bound
    of: mended
  - agree:
  - false-positives: 0
    always: true
