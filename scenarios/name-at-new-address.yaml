# A server is rebuilt elsewhere and keeps its name. When do the others accept it?
#
# Reproduces memberlist#157, "allow a node's address to change while keeping the same name". A name
# is bound to an address. A node that leaves releases its name, which can be reused from any address
# immediately (node-4 here). A crashed node does not, because it might only be unreachable. Peers
# reject the new claimant and report a conflict until the owner has been dead for
# `dead_node_reclaim_time` (30 s here, as in Consul). With memberlist's default of 0, a name cannot
# be reclaimed until the gossip layer forgets its dead owner, which also takes 30 s with this
# profile (`gossip_to_the_dead_time`).
#
# Watch how long node-5 is rejected. Try a reclaim time of 1s.
#
# In the report: for most of a minute, node-5 is running but its peers list it as failed, because
# they reject its new address. Errors lists the conflicts.
#
# Topic: names and neighbouring clusters. Backends: sim.
description: A node that left can move at once; one that crashed must wait for the reclaim time.
adapt: {}
cluster:
  nodes: 5
  profile: lan
  overrides: {dead_node_reclaim_time: 30s}
steps:
  - after: converged
    timeout: 60s
    leave: node-4
  - after: 5s
    restart: {target: node-4, address: new, data: empty}
    id: moved
  - after: converged
    timeout: 60s
    kill: node-5
    id: crash
  - after: {status: {of: node-5, as: failed}}
    timeout: 60s
    event: gone
  - after: 5s
    restart: {target: node-5, address: new, data: empty}
    id: rebuilt
  - after: 10s
    event: halfway
    id: halfway
expect:
  - status: {of: node-4, as: alive}
    within: 5s
    of: moved
  - status: {of: node-5, as: failed}
    within: 100ms
    of: halfway
  - status: {of: node-5, as: alive}
    within: 90s
    of: rebuilt
  - converged:
    within: 90s
    of: rebuilt
  - agree:
