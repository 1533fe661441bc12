# A hundred hosts, twenty of them killed one after the other: how long until all others know?
#
# The set-up in which real memberlist was measured: LAN timings, 2 ms ± 1 ms each way, 1 % of all
# datagrams lost, `kill -9`. There the median of all reports is 9.9 s; real Serf agents, killed 370
# times in such a network, come to 10.0 s and to a 99th percentile of 15.1 s (95 % confidence 13.1 …
# 16.0 s). No running node may be reported failed.
#
# On hosts it takes under five minutes, 5 GB of memory and both of two cores while all agents start.
# Ten runs on two such machines, seeds 1 to 5 on each: the median was 9.7 to 10.9 s, 10.1 s in the
# middle, the 99th percentile 12.0 to 13.9 s, 12.6 s in the middle, without a false positive. Twenty
# kills are few: the 99th percentile is little more than the slowest of them. The result says for
# how long all processors were busy: then agents are late, and the figures say more about the
# machine.
#
#     swimnomad run hosts/hundred-hosts --on hosts
#
# In the report: the detection chart over the kills, which is what the measurements above are
# about. Lanes of hosts that are never suspected are collapsed.
#
# Topic: crashes and restarts. Backends: hosts.
description: Twenty of a hundred hosts are killed in an ordinary local network.
cluster:
  nodes: 100
  profile: lan
steps:
  - after: converged
    timeout: 5m
    latency: {delay: {normal: [2ms, 1ms]}}
  - after: 0s
    loss: 1%
  # More than a push/pull interval after the last one joined.
  - after: 35s
    repeat: {times: 19, every: 7s, steps: [kill: random]}
  - kill: random
    id: last
expect:
  # Every view is true: all twenty are known to be dead by everybody who is left.
  - {converged: , within: 40s, of: last}
  - {false-positives: 0, always: true}
