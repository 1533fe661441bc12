# A server leaves gracefully. Is that mistaken for a crash?
#
# A leaving node announces its departure, waits for the message to spread, and then stops. Its peers
# list it as `left`, never `failed`, so no alert fires. Compare kill-one.yaml, where they find out
# only after several seconds of suspicion.
#
# The announcement is gossiped, so it needs enough retransmissions. Try `profile: local`, which has
# half as many: with some seeds a member misses the announcement and marks the node `failed`. Real
# Serf does the same.
#
# When the node rejoins under the same name, it is alive again.
#
# In the report: node-4's lane turns grey within a second, and never yellow or red. When it rejoins,
# it refutes (▲) its old status.
#
# Topic: leaving and pruning. Backends: all.
description: One node leaves and rejoins; it is marked left, never failed.
adapt: {waits: gossip}
cluster:
  nodes: 5
  profile: lan
steps:
  - after: converged
    timeout: 60s
    leave: node-4
    id: farewell
  - after: 5s
    restart: node-4
    id: return
expect:
  - status: {of: node-4, as: left}
    within: 5s
    of: farewell
  # After the leave it is left, then alive when it rejoins, and never failed.
  - status: {of: node-4, as: [left, alive]}
    always: true
    of: farewell
  - converged:
    within: bound
    of: return
  - false-positives: 0
    always: true
  - agree:
