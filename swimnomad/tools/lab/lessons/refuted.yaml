number: 2
title: A refuted suspicion
scenario: short-freeze
steps:
  - text: >-
      A process can stall for seconds without crashing, for example in a GC pause or a VM
      migration. Its peers cannot tell the difference, so they suspect a silent node first and give
      it time to respond. Watch node-3.
    highlight: [node node-3]

  - until: {seen: suspect, of: node-3, by-all: "*"}
    text: >-
      node-3 is paused, and all its peers suspect it. The highlighted panel shows the state of
      node-1: the time left until it marks node-3 failed, and node-3's incarnation number, 1.
    select: [node-1]
    highlight: [node node-3, details]

  - until: {seen: alive, of: node-3, by-all: "*", time: 8}
    text: >-
      node-3 resumed in time, learned of the suspicion, and refuted it with incarnation 2. Only
      node-3 may increase that number, and the higher number wins. This is a close call (▲ in the
      timeline).
    select: [node-1]
    highlight: [details, timeline]

  - text: Now try a longer stall. node-3 is selected, so press the highlighted Pause button.
    select: [node-3]
    action: {pause: node-3}
    highlight: [node node-3, button pause]

  - until: {seen: failed, of: node-3, by-all: "*", after: 10}
    speed: 2
    text: >-
      This time the suspicion timed out. All peers have marked node-3 failed, although its process
      still exists. Press Resume.
    select: [node-3]
    action: {resume: node-3}
    highlight: [node node-3, button resume]

  - until: {seen: alive, of: node-3, by-all: "*"}
    text: >-
      node-3 refuted the failure and is alive again. An episode like this is a flap: in production,
      it would have fired alerts and moved work off a healthy machine. The summary counts it.
    highlight: [summary, log]
