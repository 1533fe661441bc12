# Do servers keep every write and recover after faults? A starting point for `swimnomad explore`.
#
#   swimnomad explore explore-recovery --runs 1000
#
# inserts random faults before the last step, from the moment the servers start: crashes and
# partitions right after an election, emptied disks, swapped and reused addresses, and
# changes of the Raft protocol. Each run has 3 to 7 servers, and some have the settings of the
# Compose cluster. `recover` then undoes the faults, and requires a leader, every server as a voter,
# converged member lists and a successful write.
#
# In the report: one leader throughout. To see what `explore` found, run the file that it writes
# with `--report`.
#
# Topic: clusters to explore. Backends: sim.
description: Seven servers elect a leader, keep their writes and pass the test of a recovery.
adapt: {}
cluster:
  nodes: 7
  profile: lan
  raft: true
network:
  latency: 5ms
steps:
  - write: {rate: 4, for: 5s}
  - recover:
expect:
  - linearizable:
  - no-lost-writes:
  - invariants:
    always: true
