number: 1
title: A crash
scenario: kill-one
seed: 3
steps:
  - text: >-
      Five nodes monitor each other. There is no central member list: each node keeps its own, and
      pings one other member every second. How do they find out that a node has crashed?
    highlight: [ring]

  - until: {life: killed, of: node-5}
    text: >-
      node-5 has just been killed, so its centre is red. The ring around it shows what its peers
      believe. It is still green, because a crashed process cannot announce anything.
    highlight: [node node-5]

  - until: {seen: suspect, of: node-5, by-any: "*"}
    text: >-
      A ping to node-5 timed out, and so did the indirect ping through another member. The sender
      now suspects node-5 and gossips that to its peers.
    highlight: [node node-5, log]

  - until: {seen: suspect, of: node-5, by-all: "*"}
    text: >-
      The suspicion has reached all four peers. Each row of the matrix is one node's member list,
      and the column of node-5 is yellow in all of them. node-5 could still refute the suspicion
      before it times out.
    highlight: [column node-5]

  - until: {seen: failed, of: node-5, by-all: "*", time: 7}
    text: >-
      The suspicion timed out, and all peers have marked node-5 failed. The timeline shows the
      three phases: unnoticed, suspect (yellow) and failed (red). The summary gives the detection
      time.
    highlight: [timeline, summary]

  - text: Now bring node-5 back. It is already selected, so press Restart.
    select: [node-5]
    action: {restart: node-5}
    highlight: [node node-5, button restart]

  - until: {seen: alive, of: node-5, by-all: "*"}
    text: >-
      node-5 rejoined, found itself listed as failed, and announced that it is alive with a higher
      incarnation number. The event log shows the recovery.
    highlight: [node node-5, log]
