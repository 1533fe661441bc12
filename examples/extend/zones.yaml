description: Events spread through three zones, and then a member crashes.
modules: near_first.py
cluster:
  zones: {a: 20, b: 20, c: 20}
  profile: lan
  start: converged
network:
  latency: 2ms
steps:
  - repeat: {times: 30, every: 1s, steps: [event: deploy]}
  - kill: random
