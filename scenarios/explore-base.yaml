# Does a small cluster without faults converge? A starting point for `swimnomad explore`.
#
#   swimnomad explore explore-base --runs 2000
#
# takes this cluster, adds random faults to it and checks all invariants after every step of every
# node. Under the rules of real memberlist and Serf it soon finds their known faults:
#
#   swimnomad explore explore-base --runs 2000 --compat upstream
#
# Three nodes are enough for faults that need a third node, and keep the schedules short.
#
# In the report: three lanes in which nothing happens. Run the file that `explore` writes with
# `--report` to see what it found.
#
# Topic: clusters to explore. Backends: sim.
description: Three nodes that only have to find each other.
cluster:
  nodes: 3
  profile: local
duration: 5s
expect:
  - converged:
  - invariants:
    always: true
