description: Four of 32 members are slow, and then a member crashes.
modules:
  - slow_members.py
  - figures.py
  - heard_recently.py
  - least_recent.py
  - measured_timeout.py
  - phi_accrual.py
cluster:
  nodes: 32
  profile: lan
  start: converged
  groups: {slow: {nodes: 4}}
steps:
  - {at: 2m, slow-members: slow}
  - {after: 1m, kill: node-1}
