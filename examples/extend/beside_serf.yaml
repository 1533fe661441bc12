description: Four agents with a policy share a pool with two real Serf agents, which then crash.
modules: heard_recently.py
cluster:
  nodes: [ours-1, ours-2, ours-3, ours-4, serf-1, serf-2]
  profile: lan
  kind: {serf: serf-*}
  groups:
    ours: {nodes: ours-*, policy: heard-recently}
steps:
  - {after: converged, event: deploy}
  - {after: 15s, kill: serf-*}
expect:
  - event-delivered: deploy
  - {detected: true, within: 60s}
  - {false-positives: 0, always: true}
