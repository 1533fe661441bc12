# Do three servers without faults keep every write? A starting point for `swimnomad explore`.
#
#   swimnomad explore explore-servers --runs 2000
#
# adds random faults to this cluster: the usual node faults; power loss, torn writes, and full or
# slow disks; servers that start from a copy of another server's disk or restart at a new address;
# and packets that announce nonexistent servers. Raft identifies servers by address in half of the
# runs and by ID in the rest. Raft's invariants are checked after every step of every server (one
# leader per term, no acknowledged write is lost, no rejected write takes effect, and so on). At the
# end, the clients' history is checked for linearizability.
#
# Faults start only after a leader is elected, and dead nodes stay dead. `explore-recovery` also
# requires that the servers recover.
#
# In the report: one leader throughout. To see what `explore` found, run the file that it writes
# with `--report`.
#
# Topic: clusters to explore. Backends: sim.
description: Three servers elect a leader and serve client writes.
adapt: {}
cluster:
  nodes: 3
  profile: local
  raft: true
steps:
  - after: leader
    write: {rate: 10, for: 20s}
expect:
  - linearizable:
  - no-lost-writes:
  - invariants:
    always: true
