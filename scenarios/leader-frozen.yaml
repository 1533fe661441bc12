# The leader pauses for 4.5 s. How long is there no leader, and is a write lost?
#
# A process can pause without dying: a virtual machine is migrated, a disk hangs, or someone presses
# Ctrl-Z. The other servers elect a new leader within a second or two. The old leader is unaware of
# this when it resumes, so it must confirm its leadership with a majority before it serves a read.
# The `linearizable` check verifies that.
#
# Gossip is slower than Raft. All four peers suspect the paused server within about 4 s, and with
# these timings it has at least 4 s more to refute. It resumes in time, usually with about a second
# left. Try a 10s pause: it is then marked failed. That is not a false positive, because a paused
# process is indistinguishable from a dead one.
#
# In the report: another server becomes leader a second or two into the pause. The number of peers
# that suspect the paused server rises to four, until it resumes and refutes (▲). Close calls shows
# how much time was left. No write succeeds until the election, and requests to the paused server
# time out.
#
# Topic: leaders and writes. Backends: all.
description: The leader pauses during writes and is replaced; it resumes in time to refute the suspicion.
adapt: {waits: raft}
cluster:
  nodes: 5
  profile: lan
  raft: true
  start: converged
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
