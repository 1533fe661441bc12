# The leader pauses for 4.5 s. How long is there no leader, and is a write lost?
#
# A process can freeze without dying: a virtual machine is moved, a disk hangs, somebody presses
# Ctrl-Z. The others elect a new leader after a second or two. The old one notices nothing. When it
# resumes, seconds have passed, and its followers have elected another leader. It must confirm with
# a majority that it leads before it answers a read: that is what `linearizable` checks here.
#
# Gossip is slower than Raft: all four others suspect the frozen server within about four seconds,
# and with these timings a suspect has at least four more to refute. It resumes in time, mostly with
# about a second left. Try a pause of 10s: the others declare it failed. That is no false positive,
# since a frozen process cannot be told from a dead one.
#
# In the report: the leader's lane passes to another server a second or two after the freeze. Above
# the frozen server's lane the number of those that suspect it rises to four, until it resumes and
# refutes (▲). Close calls says how much time was left. No write succeeds during the pause: all
# five clients end up waiting for the paused server.
#
# Topic: leaders and writes. Backends: all.
description: The leader is frozen during writes; another one is elected, and it refutes in time.
cluster:
  nodes: 5
  profile: lan
  raft: true
steps:
  - after: leader
    write: {rate: 20, for: 15s}
  - after: 3s
    pause: leader
    id: freeze
  - after: 4500ms
    resume: of freeze
    id: thaw
expect:
  - leader:
    within: 5s
    of: freeze
  - leader:
    within: 5s
    of: thaw
  - linearizable:
  - no-lost-writes:
  - peers:
    within: bound
    of: thaw
  - false-positives: 0
    always: true
