# The same delays twice: shuffled, then in their recorded order. Does the node flap?
#
# When much is sent over a link with a large buffer, the buffer fills, and every later packet waits
# (bufferbloat). Such delays are correlated: most of the time there are none, then for a while every
# datagram is seconds late. traces/filling-buffer.txt has 500 such delays. They are made by the
# formula at its head and not measured anywhere.
#
# First node-5 gets these delays shuffled: one datagram in seven is late, but hardly ever the next
# one. Probes fail, and each suspicion of node-5 is soon refuted. Then node-5 gets them in their
# order. For some seconds every direct and indirect probe is late, and so are the suspicion that
# node-5 must hear of and its refutation: it is declared failed although it runs and no datagram was
# lost.
#
# Watch the false positives. The mean delay of a link, even the whole distribution, says little
# about them. Record a trace of your own, one delay in seconds a line, and put it here. Try
# `shuffled` in place of `trace` in the third step, and `scale: 4` under `cluster:`: node-5 is kept.
#
# In the report: in the first two minutes node-5 is a suspect for moments only; under the same
# delays in their order its lane turns red. Messages shows the late packets.
#
# Topic: bad networks. Backends: all.
description: Scattered late datagrams do no harm; the same delays in a row make a running node fail.
cluster:
  nodes: 5
  profile: local
steps:
  - after: converged
    timeout: 60s
    latency: {delay: {shuffled: traces/filling-buffer.txt}, target: node-5}
    id: mixed
  - after: 2m
    heal: mixed
  - after: 15s
    latency: {delay: {trace: traces/filling-buffer.txt}, target: node-5}
    id: spells
  - after: {status: {of: node-5, as: failed, seen-by: node-1}}
    timeout: 5m
    heal: spells
    id: mended
expect:
  # Nineteen in twenty seeds have none, the worst of three hundred had two.
  - false-positives: 2
    at: 2m
  - converged:
    within: bound
    of: mended
  - agree:
