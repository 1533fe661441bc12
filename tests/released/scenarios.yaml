# gossip/kill/no-errors
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, kill: node-2}]
expect: [{no-errors: }]
---
# gossip/kill/invariants
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, kill: node-2}]
expect: [{invariants: }]
---
# gossip/kill/false-positives
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, kill: node-2}]
expect: [{false-positives: 0}]
---
# gossip/kill/flaps
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, kill: node-2}]
expect: [{flaps: 0}]
---
# gossip/kill/health-always
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, kill: node-2}]
expect: [{health-score: 0, always: true}]
---
# gossip/kill/alive-always
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, kill: node-2}]
expect: [{status: {of: node-2, as: alive}, always: true, of: first}]
---
# gossip/kill/alive-at-end
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, kill: node-2}]
expect: [{status: {of: node-2, as: alive}}]
---
# gossip/kill/failed-within
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, kill: node-2}]
expect: [{status: {of: node-2, as: failed}, within: 20s}]
---
# gossip/kill/converged-within
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, kill: node-2}]
expect: [{converged: , within: 40s}]
---
# gossip/kill/converged-at
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, kill: node-2}]
expect: [{converged: , at: 30s}]
---
# gossip/kill-most/no-errors
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, kill: [node-2, node-3, node-4]}]
expect: [{no-errors: }]
---
# gossip/kill-most/invariants
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, kill: [node-2, node-3, node-4]}]
expect: [{invariants: }]
---
# gossip/kill-most/false-positives
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, kill: [node-2, node-3, node-4]}]
expect: [{false-positives: 0}]
---
# gossip/kill-most/flaps
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, kill: [node-2, node-3, node-4]}]
expect: [{flaps: 0}]
---
# gossip/kill-most/health-always
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, kill: [node-2, node-3, node-4]}]
expect: [{health-score: 0, always: true}]
---
# gossip/kill-most/alive-always
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, kill: [node-2, node-3, node-4]}]
expect: [{status: {of: node-2, as: alive}, always: true, of: first}]
---
# gossip/kill-most/alive-at-end
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, kill: [node-2, node-3, node-4]}]
expect: [{status: {of: node-2, as: alive}}]
---
# gossip/kill-most/failed-within
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, kill: [node-2, node-3, node-4]}]
expect: [{status: {of: node-2, as: failed}, within: 20s}]
---
# gossip/kill-most/converged-within
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, kill: [node-2, node-3, node-4]}]
expect: [{converged: , within: 40s}]
---
# gossip/kill-most/converged-at
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, kill: [node-2, node-3, node-4]}]
expect: [{converged: , at: 30s}]
---
# gossip/leave/no-errors
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, leave: node-2}]
expect: [{no-errors: }]
---
# gossip/leave/invariants
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, leave: node-2}]
expect: [{invariants: }]
---
# gossip/leave/false-positives
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, leave: node-2}]
expect: [{false-positives: 0}]
---
# gossip/leave/flaps
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, leave: node-2}]
expect: [{flaps: 0}]
---
# gossip/leave/health-always
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, leave: node-2}]
expect: [{health-score: 0, always: true}]
---
# gossip/leave/alive-always
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, leave: node-2}]
expect: [{status: {of: node-2, as: alive}, always: true, of: first}]
---
# gossip/leave/alive-at-end
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, leave: node-2}]
expect: [{status: {of: node-2, as: alive}}]
---
# gossip/leave/failed-within
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, leave: node-2}]
expect: [{status: {of: node-2, as: failed}, within: 20s}]
---
# gossip/leave/converged-within
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, leave: node-2}]
expect: [{converged: , within: 40s}]
---
# gossip/leave/converged-at
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, leave: node-2}]
expect: [{converged: , at: 30s}]
---
# gossip/pause/no-errors
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, pause: node-2}]
expect: [{no-errors: }]
---
# gossip/pause/invariants
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, pause: node-2}]
expect: [{invariants: }]
---
# gossip/pause/false-positives
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, pause: node-2}]
expect: [{false-positives: 0}]
---
# gossip/pause/flaps
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, pause: node-2}]
expect: [{flaps: 0}]
---
# gossip/pause/health-always
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, pause: node-2}]
expect: [{health-score: 0, always: true}]
---
# gossip/pause/alive-always
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, pause: node-2}]
expect: [{status: {of: node-2, as: alive}, always: true, of: first}]
---
# gossip/pause/alive-at-end
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, pause: node-2}]
expect: [{status: {of: node-2, as: alive}}]
---
# gossip/pause/failed-within
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, pause: node-2}]
expect: [{status: {of: node-2, as: failed}, within: 20s}]
---
# gossip/pause/converged-within
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, pause: node-2}]
expect: [{converged: , within: 40s}]
---
# gossip/pause/converged-at
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, pause: node-2}]
expect: [{converged: , at: 30s}]
---
# gossip/resume/no-errors
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, pause: node-2}, {after: 15s, resume: node-2}]
expect: [{no-errors: }]
---
# gossip/resume/invariants
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, pause: node-2}, {after: 15s, resume: node-2}]
expect: [{invariants: }]
---
# gossip/resume/false-positives
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, pause: node-2}, {after: 15s, resume: node-2}]
expect: [{false-positives: 0}]
---
# gossip/resume/flaps
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, pause: node-2}, {after: 15s, resume: node-2}]
expect: [{flaps: 0}]
---
# gossip/resume/health-always
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, pause: node-2}, {after: 15s, resume: node-2}]
expect: [{health-score: 0, always: true}]
---
# gossip/resume/alive-always
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, pause: node-2}, {after: 15s, resume: node-2}]
expect: [{status: {of: node-2, as: alive}, always: true, of: first}]
---
# gossip/resume/alive-at-end
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, pause: node-2}, {after: 15s, resume: node-2}]
expect: [{status: {of: node-2, as: alive}}]
---
# gossip/resume/failed-within
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, pause: node-2}, {after: 15s, resume: node-2}]
expect: [{status: {of: node-2, as: failed}, within: 20s}]
---
# gossip/resume/converged-within
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, pause: node-2}, {after: 15s, resume: node-2}]
expect: [{converged: , within: 40s}]
---
# gossip/resume/converged-at
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, pause: node-2}, {after: 15s, resume: node-2}]
expect: [{converged: , at: 30s}]
---
# gossip/restart/no-errors
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, kill: node-2}, {after: 15s, restart: node-2}]
expect: [{no-errors: }]
---
# gossip/restart/invariants
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, kill: node-2}, {after: 15s, restart: node-2}]
expect: [{invariants: }]
---
# gossip/restart/false-positives
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, kill: node-2}, {after: 15s, restart: node-2}]
expect: [{false-positives: 0}]
---
# gossip/restart/flaps
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, kill: node-2}, {after: 15s, restart: node-2}]
expect: [{flaps: 0}]
---
# gossip/restart/health-always
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, kill: node-2}, {after: 15s, restart: node-2}]
expect: [{health-score: 0, always: true}]
---
# gossip/restart/alive-always
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, kill: node-2}, {after: 15s, restart: node-2}]
expect: [{status: {of: node-2, as: alive}, always: true, of: first}]
---
# gossip/restart/alive-at-end
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, kill: node-2}, {after: 15s, restart: node-2}]
expect: [{status: {of: node-2, as: alive}}]
---
# gossip/restart/failed-within
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, kill: node-2}, {after: 15s, restart: node-2}]
expect: [{status: {of: node-2, as: failed}, within: 20s}]
---
# gossip/restart/converged-within
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, kill: node-2}, {after: 15s, restart: node-2}]
expect: [{converged: , within: 40s}]
---
# gossip/restart/converged-at
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, kill: node-2}, {after: 15s, restart: node-2}]
expect: [{converged: , at: 30s}]
---
# gossip/move/no-errors
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, kill: node-2}, {after: 1s, restart: {target: node-2, address: new, data: empty}}]
expect: [{no-errors: }]
---
# gossip/move/invariants
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, kill: node-2}, {after: 1s, restart: {target: node-2, address: new, data: empty}}]
expect: [{invariants: }]
---
# gossip/move/false-positives
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, kill: node-2}, {after: 1s, restart: {target: node-2, address: new, data: empty}}]
expect: [{false-positives: 0}]
---
# gossip/move/flaps
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, kill: node-2}, {after: 1s, restart: {target: node-2, address: new, data: empty}}]
expect: [{flaps: 0}]
---
# gossip/move/health-always
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, kill: node-2}, {after: 1s, restart: {target: node-2, address: new, data: empty}}]
expect: [{health-score: 0, always: true}]
---
# gossip/move/alive-always
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, kill: node-2}, {after: 1s, restart: {target: node-2, address: new, data: empty}}]
expect: [{status: {of: node-2, as: alive}, always: true, of: first}]
---
# gossip/move/alive-at-end
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, kill: node-2}, {after: 1s, restart: {target: node-2, address: new, data: empty}}]
expect: [{status: {of: node-2, as: alive}}]
---
# gossip/move/failed-within
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, kill: node-2}, {after: 1s, restart: {target: node-2, address: new, data: empty}}]
expect: [{status: {of: node-2, as: failed}, within: 20s}]
---
# gossip/move/converged-within
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, kill: node-2}, {after: 1s, restart: {target: node-2, address: new, data: empty}}]
expect: [{converged: , within: 40s}]
---
# gossip/move/converged-at
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, kill: node-2}, {after: 1s, restart: {target: node-2, address: new, data: empty}}]
expect: [{converged: , at: 30s}]
---
# gossip/heal/no-errors
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, partition: node-2}, {after: 4s, heal: }]
expect: [{no-errors: }]
---
# gossip/heal/invariants
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, partition: node-2}, {after: 4s, heal: }]
expect: [{invariants: }]
---
# gossip/heal/false-positives
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, partition: node-2}, {after: 4s, heal: }]
expect: [{false-positives: 0}]
---
# gossip/heal/flaps
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, partition: node-2}, {after: 4s, heal: }]
expect: [{flaps: 0}]
---
# gossip/heal/health-always
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, partition: node-2}, {after: 4s, heal: }]
expect: [{health-score: 0, always: true}]
---
# gossip/heal/alive-always
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, partition: node-2}, {after: 4s, heal: }]
expect: [{status: {of: node-2, as: alive}, always: true, of: first}]
---
# gossip/heal/alive-at-end
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, partition: node-2}, {after: 4s, heal: }]
expect: [{status: {of: node-2, as: alive}}]
---
# gossip/heal/failed-within
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, partition: node-2}, {after: 4s, heal: }]
expect: [{status: {of: node-2, as: failed}, within: 20s}]
---
# gossip/heal/converged-within
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, partition: node-2}, {after: 4s, heal: }]
expect: [{converged: , within: 40s}]
---
# gossip/heal/converged-at
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, partition: node-2}, {after: 4s, heal: }]
expect: [{converged: , at: 30s}]
---
# gossip/start/no-errors
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, start: extra}]
expect: [{no-errors: }]
---
# gossip/start/invariants
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, start: extra}]
expect: [{invariants: }]
---
# gossip/start/false-positives
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, start: extra}]
expect: [{false-positives: 0}]
---
# gossip/start/flaps
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, start: extra}]
expect: [{flaps: 0}]
---
# gossip/start/health-always
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, start: extra}]
expect: [{health-score: 0, always: true}]
---
# gossip/start/alive-always
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, start: extra}]
expect: [{status: {of: node-2, as: alive}, always: true, of: first}]
---
# gossip/start/alive-at-end
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, start: extra}]
expect: [{status: {of: node-2, as: alive}}]
---
# gossip/start/failed-within
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, start: extra}]
expect: [{status: {of: node-2, as: failed}, within: 20s}]
---
# gossip/start/converged-within
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, start: extra}]
expect: [{converged: , within: 40s}]
---
# gossip/start/converged-at
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, event: x, id: first}, {at: 2s, start: extra}]
expect: [{converged: , at: 30s}]
---
# raft/kill-leader/leader-within
cluster: {nodes: 3, raft: true}
steps: [{after: leader, write: {rate: 2, for: 5s}}, {after: 1s, kill: leader}]
expect: [{leader: , within: 30s}]
---
# raft/kill-leader/linearizable
cluster: {nodes: 3, raft: true}
steps: [{after: leader, write: {rate: 2, for: 5s}}, {after: 1s, kill: leader}]
expect: [{linearizable: }]
---
# raft/kill-most/leader-within
cluster: {nodes: 3, raft: true}
steps: [{after: leader, write: {rate: 2, for: 5s}}, {after: 1s, kill: [node-1, node-2]}]
expect: [{leader: , within: 30s}]
---
# raft/kill-most/linearizable
cluster: {nodes: 3, raft: true}
steps: [{after: leader, write: {rate: 2, for: 5s}}, {after: 1s, kill: [node-1, node-2]}]
expect: [{linearizable: }]
---
# raft/heal/leader-within
cluster: {nodes: 3, raft: true}
steps: [{after: leader, write: {rate: 2, for: 5s}}, {after: 1s, partition: leader}, {after: 10s, heal: }]
expect: [{leader: , within: 30s}]
---
# raft/heal/linearizable
cluster: {nodes: 3, raft: true}
steps: [{after: leader, write: {rate: 2, for: 5s}}, {after: 1s, partition: leader}, {after: 10s, heal: }]
expect: [{linearizable: }]
---
# raft/full-disk/leader-within
cluster: {nodes: 3, raft: true}
steps: [{after: leader, write: {rate: 2, for: 5s}}, {after: 1s, disk: {target: node-1, full: true}}, {after: 5s, heal: }, {after: 1s, restart: node-1}]
expect: [{leader: , within: 30s}]
---
# raft/full-disk/linearizable
cluster: {nodes: 3, raft: true}
steps: [{after: leader, write: {rate: 2, for: 5s}}, {after: 1s, disk: {target: node-1, full: true}}, {after: 5s, heal: }, {after: 1s, restart: node-1}]
expect: [{linearizable: }]
---
# raft/full-disk-glob/leader-within
cluster: {nodes: 3, raft: true}
steps: [{after: leader, write: {rate: 2, for: 5s}}, {after: 1s, disk: {target: node-1, full: true}}, {after: 5s, heal: }, {after: 1s, restart: 'node-*'}]
expect: [{leader: , within: 30s}]
---
# raft/full-disk-glob/linearizable
cluster: {nodes: 3, raft: true}
steps: [{after: leader, write: {rate: 2, for: 5s}}, {after: 1s, disk: {target: node-1, full: true}}, {after: 5s, heal: }, {after: 1s, restart: 'node-*'}]
expect: [{linearizable: }]
---
# raft/move-most/leader-within
cluster: {nodes: 3, raft: true}
steps: [{after: leader, write: {rate: 2, for: 5s}}, {after: 1s, leave: node-1}, {after: 1s, kill: node-2}, {after: 70s, restart: {target: [node-1, node-2], address: new}}]
expect: [{leader: , within: 30s}]
---
# raft/move-most/linearizable
cluster: {nodes: 3, raft: true}
steps: [{after: leader, write: {rate: 2, for: 5s}}, {after: 1s, leave: node-1}, {after: 1s, kill: node-2}, {after: 70s, restart: {target: [node-1, node-2], address: new}}]
expect: [{linearizable: }]
---
# raft/move-all/leader-within
cluster: {nodes: 3, raft: true}
steps: [{after: leader, write: {rate: 2, for: 5s}}, {after: 1s, kill: '*'}, {after: 1s, restart: {target: '*', address: new}}]
expect: [{leader: , within: 30s}]
---
# raft/move-all/linearizable
cluster: {nodes: 3, raft: true}
steps: [{after: leader, write: {rate: 2, for: 5s}}, {after: 1s, kill: '*'}, {after: 1s, restart: {target: '*', address: new}}]
expect: [{linearizable: }]
---
# consul/kill-leader/leader-within
cluster: {nodes: 3, raft: true, product: consul}
steps: [{after: leader, write: {rate: 2, for: 5s}}, {after: 1s, kill: leader}]
expect: [{leader: , within: 30s}]
---
# consul/kill-leader/linearizable
cluster: {nodes: 3, raft: true, product: consul}
steps: [{after: leader, write: {rate: 2, for: 5s}}, {after: 1s, kill: leader}]
expect: [{linearizable: }]
---
# consul/kill-most/leader-within
cluster: {nodes: 3, raft: true, product: consul}
steps: [{after: leader, write: {rate: 2, for: 5s}}, {after: 1s, kill: [node-1, node-2]}]
expect: [{leader: , within: 30s}]
---
# consul/kill-most/linearizable
cluster: {nodes: 3, raft: true, product: consul}
steps: [{after: leader, write: {rate: 2, for: 5s}}, {after: 1s, kill: [node-1, node-2]}]
expect: [{linearizable: }]
---
# consul/heal/leader-within
cluster: {nodes: 3, raft: true, product: consul}
steps: [{after: leader, write: {rate: 2, for: 5s}}, {after: 1s, partition: leader}, {after: 10s, heal: }]
expect: [{leader: , within: 30s}]
---
# consul/heal/linearizable
cluster: {nodes: 3, raft: true, product: consul}
steps: [{after: leader, write: {rate: 2, for: 5s}}, {after: 1s, partition: leader}, {after: 10s, heal: }]
expect: [{linearizable: }]
---
# consul/full-disk/leader-within
cluster: {nodes: 3, raft: true, product: consul}
steps: [{after: leader, write: {rate: 2, for: 5s}}, {after: 1s, disk: {target: node-1, full: true}}, {after: 5s, heal: }, {after: 1s, restart: node-1}]
expect: [{leader: , within: 30s}]
---
# consul/full-disk/linearizable
cluster: {nodes: 3, raft: true, product: consul}
steps: [{after: leader, write: {rate: 2, for: 5s}}, {after: 1s, disk: {target: node-1, full: true}}, {after: 5s, heal: }, {after: 1s, restart: node-1}]
expect: [{linearizable: }]
---
# consul/full-disk-glob/leader-within
cluster: {nodes: 3, raft: true, product: consul}
steps: [{after: leader, write: {rate: 2, for: 5s}}, {after: 1s, disk: {target: node-1, full: true}}, {after: 5s, heal: }, {after: 1s, restart: 'node-*'}]
expect: [{leader: , within: 30s}]
---
# consul/full-disk-glob/linearizable
cluster: {nodes: 3, raft: true, product: consul}
steps: [{after: leader, write: {rate: 2, for: 5s}}, {after: 1s, disk: {target: node-1, full: true}}, {after: 5s, heal: }, {after: 1s, restart: 'node-*'}]
expect: [{linearizable: }]
---
# consul/move-most/leader-within
cluster: {nodes: 3, raft: true, product: consul}
steps: [{after: leader, write: {rate: 2, for: 5s}}, {after: 1s, leave: node-1}, {after: 1s, kill: node-2}, {after: 70s, restart: {target: [node-1, node-2], address: new}}]
expect: [{leader: , within: 30s}]
---
# consul/move-most/linearizable
cluster: {nodes: 3, raft: true, product: consul}
steps: [{after: leader, write: {rate: 2, for: 5s}}, {after: 1s, leave: node-1}, {after: 1s, kill: node-2}, {after: 70s, restart: {target: [node-1, node-2], address: new}}]
expect: [{linearizable: }]
---
# consul/move-all/leader-within
cluster: {nodes: 3, raft: true, product: consul}
steps: [{after: leader, write: {rate: 2, for: 5s}}, {after: 1s, kill: '*'}, {after: 1s, restart: {target: '*', address: new}}]
expect: [{leader: , within: 30s}]
---
# consul/move-all/linearizable
cluster: {nodes: 3, raft: true, product: consul}
steps: [{after: leader, write: {rate: 2, for: 5s}}, {after: 1s, kill: '*'}, {after: 1s, restart: {target: '*', address: new}}]
expect: [{linearizable: }]
---
# nomad/kill-leader/leader-within
cluster: {nodes: 3, raft: true, product: nomad}
steps: [{after: leader, write: {rate: 2, for: 5s}}, {after: 1s, kill: leader}]
expect: [{leader: , within: 30s}]
---
# nomad/kill-leader/linearizable
cluster: {nodes: 3, raft: true, product: nomad}
steps: [{after: leader, write: {rate: 2, for: 5s}}, {after: 1s, kill: leader}]
expect: [{linearizable: }]
---
# nomad/kill-most/leader-within
cluster: {nodes: 3, raft: true, product: nomad}
steps: [{after: leader, write: {rate: 2, for: 5s}}, {after: 1s, kill: [node-1, node-2]}]
expect: [{leader: , within: 30s}]
---
# nomad/kill-most/linearizable
cluster: {nodes: 3, raft: true, product: nomad}
steps: [{after: leader, write: {rate: 2, for: 5s}}, {after: 1s, kill: [node-1, node-2]}]
expect: [{linearizable: }]
---
# nomad/heal/leader-within
cluster: {nodes: 3, raft: true, product: nomad}
steps: [{after: leader, write: {rate: 2, for: 5s}}, {after: 1s, partition: leader}, {after: 10s, heal: }]
expect: [{leader: , within: 30s}]
---
# nomad/heal/linearizable
cluster: {nodes: 3, raft: true, product: nomad}
steps: [{after: leader, write: {rate: 2, for: 5s}}, {after: 1s, partition: leader}, {after: 10s, heal: }]
expect: [{linearizable: }]
---
# nomad/full-disk/leader-within
cluster: {nodes: 3, raft: true, product: nomad}
steps: [{after: leader, write: {rate: 2, for: 5s}}, {after: 1s, disk: {target: node-1, full: true}}, {after: 5s, heal: }, {after: 1s, restart: node-1}]
expect: [{leader: , within: 30s}]
---
# nomad/full-disk/linearizable
cluster: {nodes: 3, raft: true, product: nomad}
steps: [{after: leader, write: {rate: 2, for: 5s}}, {after: 1s, disk: {target: node-1, full: true}}, {after: 5s, heal: }, {after: 1s, restart: node-1}]
expect: [{linearizable: }]
---
# nomad/full-disk-glob/leader-within
cluster: {nodes: 3, raft: true, product: nomad}
steps: [{after: leader, write: {rate: 2, for: 5s}}, {after: 1s, disk: {target: node-1, full: true}}, {after: 5s, heal: }, {after: 1s, restart: 'node-*'}]
expect: [{leader: , within: 30s}]
---
# nomad/full-disk-glob/linearizable
cluster: {nodes: 3, raft: true, product: nomad}
steps: [{after: leader, write: {rate: 2, for: 5s}}, {after: 1s, disk: {target: node-1, full: true}}, {after: 5s, heal: }, {after: 1s, restart: 'node-*'}]
expect: [{linearizable: }]
---
# nomad/move-most/leader-within
cluster: {nodes: 3, raft: true, product: nomad}
steps: [{after: leader, write: {rate: 2, for: 5s}}, {after: 1s, leave: node-1}, {after: 1s, kill: node-2}, {after: 70s, restart: {target: [node-1, node-2], address: new}}]
expect: [{leader: , within: 30s}]
---
# nomad/move-most/linearizable
cluster: {nodes: 3, raft: true, product: nomad}
steps: [{after: leader, write: {rate: 2, for: 5s}}, {after: 1s, leave: node-1}, {after: 1s, kill: node-2}, {after: 70s, restart: {target: [node-1, node-2], address: new}}]
expect: [{linearizable: }]
---
# nomad/move-all/leader-within
cluster: {nodes: 3, raft: true, product: nomad}
steps: [{after: leader, write: {rate: 2, for: 5s}}, {after: 1s, kill: '*'}, {after: 1s, restart: {target: '*', address: new}}]
expect: [{leader: , within: 30s}]
---
# nomad/move-all/linearizable
cluster: {nodes: 3, raft: true, product: nomad}
steps: [{after: leader, write: {rate: 2, for: 5s}}, {after: 1s, kill: '*'}, {after: 1s, restart: {target: '*', address: new}}]
expect: [{linearizable: }]
---
# full-disk-restart
cluster: {product: consul, nodes: 3, raft: true}
steps: [{after: leader, write: {rate: 2, for: 5s}},{after: 1s, disk: {target: node-1, full: true}},{after: 20s, heal: },{after: 1s, restart: node-1}]
expect: [{converged: , within: bound}]
---
# health-always
cluster: {nodes: 5, start: converged}
steps: [{at: 10s, kill: [node-2,node-3,node-4]}]
expect: [{health-score: 0, always: true}]
---
# no-errors
cluster: {nodes: 5, start: converged}
steps: [{at: 1s, kill: node-2}, {after: 1s, restart: {target: node-2, address: new, data: empty}}]
expect: [{no-errors: }]
---
# status-always
cluster: {nodes: 5}
steps: [{after: converged, event: x, id: e},{after: 10s, kill: node-2}]
expect: [{status: {of: node-2, as: alive}, always: true, of: e}]
