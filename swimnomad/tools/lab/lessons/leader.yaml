number: 5
title: Losing the leader
scenario: leader-killed
seed: 3
steps:
  - text: >-
      These five servers also replicate data with Raft. Every write goes through the leader, and
      commits once a majority has stored it. What happens when the leader crashes?
    highlight: [ring]

  - until: {leader: true}
    text: node-1 has won the first election (★). Clients now start to write.
    highlight: [node node-1]

  - until: {leader: false}
    text: >-
      The leader has been killed. No write can commit until the followers miss its heartbeats and
      elect a new one.
    highlight: [node node-1, log]

  - until: {leader: true}
    text: >-
      node-5 is the new leader, less than two seconds later. The ring around node-1 is still green:
      Raft has its own heartbeats and does not wait for gossip.
    highlight: [node node-5, node node-1]

  - until: {time: 45}
    speed: 5
    text: >-
      The second leader was killed too, and both have been restarted. In the timeline, each gap in
      the leader lane ends well before the dead node is marked failed. The summary gives the time
      without a leader.
    highlight: [timeline, summary]

  - text: Now take away the majority. Three of the five servers are selected, so press Kill.
    select: [node-1, node-2, node-3]
    action: {kill: [node-1, node-2, node-3]}
    highlight: [node node-1, node node-2, node node-3, button kill]

  - until: {leader: false, after: 10}
    speed: 2
    text: >-
      Ten seconds later there is still no leader: two of five servers are not a quorum. Press
      Restart to bring node-1 back.
    select: [node-1]
    action: {restart: node-1}
    highlight: [timeline, button restart]

  - until: {leader: true}
    text: Three of five servers are a quorum, so they have elected a leader and can commit again.
    highlight: [ring, log]
