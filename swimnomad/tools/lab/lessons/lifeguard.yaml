number: 3
title: Lifeguard on and off
scenario: detached-node
seed: 1
steps:
  - text: >-
      After 5 s, node-20 loses 80% of its incoming UDP packets and all TCP connections. It misses
      most acks, so healthy peers look dead to it. Can one bad node get the others marked failed?
    highlight: [node node-20]

  - until: {time: 20}
    speed: 5
    text: >-
      Lifeguard makes a node that misses replies doubt itself first. node-20 has raised its health
      score (0 is healthy), so it probes less often and accuses fewer peers.
    select: [node-20]
    highlight: [node node-20, details]

  - until: {time: 40}
    speed: 5
    text: >-
      There have been suspicions, but they end in refutations (▲). Lifeguard gives an unconfirmed
      suspicion a long timeout, so no node has been marked failed.
    highlight: [timeline, summary]

  - text: >-
      Now replay the same 40 s without Lifeguard. Clear lha_probe, lha_suspicion and buddy, and set
      awareness_max_multiplier to 1. Press Compare to see both runs, then Apply.
    settings: {lha_probe: false, lha_suspicion: false, buddy: false, awareness_max_multiplier: 1}
    highlight:
      - setting lha_probe
      - setting lha_suspicion
      - setting buddy
      - setting awareness_max_multiplier
      - button apply

  - until: {seen: failed, of: "*", by-any: node-20}
    speed: 5
    text: >-
      Without Lifeguard, node-20's suspicions time out before the refutations reach it. The red
      cells in its row are healthy nodes that it has marked failed. The summary counts them as
      flaps.
    highlight: [row node-20, summary]
