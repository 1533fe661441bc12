# One server crashes. How long until all peers know?
#
# A killed member cannot send a leave message. Eventually a peer probes it, gets no ack, tries
# indirect probes, and then suspects it. The suspicion gives the member time to refute; if it does
# not, it is marked failed. Detection therefore takes one or two probe rounds plus the suspicion
# timeout. With the `local` profile and five nodes, that timeout starts at 18 s and shrinks towards
# 3 s as other members confirm the suspicion. Occasionally a member misses the failure message
# (`local` sends each one only twice) and learns of it from the next push/pull, up to 15 s later.
#
# Try `profile: nomad` to see why real Nomad servers take 30 s or more.
#
# In the report: Messages shows the unanswered ping, the indirect probes, and the suspicion
# spreading. In the timeline, all peers go from suspect to failed at almost the same time.
#
# Topic: crashes and restarts. Backends: all.
description: One of five servers is killed; all peers mark it failed, with no false positives.
adapt: {}
cluster:
  nodes: 5
  profile: local
steps:
  - after: {converged}
    timeout: 60s
    kill: random
    id: crash
expect:
  - detected:
    within: 35s
    of: crash
  - converged:
    within: bound
    of: crash
  - agree:
  - false-positives: 0
    always: true
