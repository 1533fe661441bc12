# Do three servers without faults keep every write? A starting point for `swimnomad explore`.
#
#   swimnomad explore explore-servers --runs 2000
#
# adds random faults to this cluster: those of any node, disks that lose power, tear writes, fill up
# or are slow, servers that begin with a copy of another one's disk or come back at new addresses,
# and datagrams that announce servers that do not exist. Raft calls the servers by their addresses
# in one half of the runs and by their IDs in the other. After every step of every server the
# invariants of Raft are checked (one leader a term, no acknowledged write is lost, a refused one
# never takes effect …), and at the end whether the clients' history is linearizable.
#
# The faults begin when there is a leader: servers that join before may be in the first
# configuration of one server and not in that of another, which Nomad allows, though it breaks
# Raft's guarantees.
#
# In the report: one leader throughout. Run the file that `explore` writes with `--report` to see
# what it found.
#
# Topic: clusters to explore. Backends: sim.
description: Three servers with a leader, and clients that write.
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
