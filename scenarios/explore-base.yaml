# Does a small cluster without faults converge? A starting point for `swimnomad explore`.
#
#   swimnomad explore explore-base --runs 2000
#
# adds random faults to this cluster and checks all invariants after every step of every node. With
# the exact rules of memberlist and Serf, it quickly finds their known bugs:
#
#   swimnomad explore explore-base --runs 2000 --compat upstream
#
# Three nodes are enough for bugs that involve a third party, and keep the schedules short.
#
# In the report: three uneventful lanes. To see what `explore` found, run the file that it writes
# with `--report`.
#
# Topic: clusters to explore. Backends: sim.
description: Three nodes form a cluster, with no faults.
adapt:
  max-nodes: 10
  because: a few nodes keep the schedules short
cluster:
  nodes: 3
  profile: local
expect:
  - converged:
  - invariants:
    always: true
