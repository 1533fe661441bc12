# A hundred hosts, twenty of them killed one after the other: how long until all others know?
#
# This is the setup in which real memberlist was measured: LAN timings, 2 ms ± 1 ms each way, 1% UDP
# packet loss, `kill -9`. Its median detection time is 9.9 s. Real Serf agents, killed 370 times in
# such a network, have a median of 10.0 s and a p99 of 15.1 s (95% confidence interval 13.1 to
# 16.0 s). No live node may be marked failed.
#
# On hosts, a run takes under five minutes and 5 GB of memory, and saturates two cores while the
# agents start. In ten runs (seeds 1 to 5 on each of two such machines), the median detection time
# was 9.7 to 10.9 s (typically 10.1 s) and the p99 was 12.0 to 13.9 s (typically 12.6 s), with no
# false positives. With only twenty kills, the p99 is close to the maximum. The result reports how
# long the CPU was saturated; saturation delays the agents and inflates the timings.
#
#     swimnomad run hosts/hundred-hosts --on hosts
#
# In the report: the detection chart covers all kills and corresponds to the figures above. The
# lanes of hosts that are never suspected are collapsed.
#
# Topic: crashes and restarts. Backends: hosts.
description: Twenty of a hundred hosts are killed on a typical LAN.
cluster:
  nodes: 100
  profile: lan
steps:
  - after: converged
    timeout: 5m
    latency: {delay: {normal: [2ms, 1ms]}}
  - after: 0s
    loss: 1%
  # More than one push/pull interval after the last join.
  - after: 35s
    repeat: {times: 19, every: 7s, steps: [kill: random]}
  - kill: random
    id: last
expect:
  # Membership has converged: every surviving node lists all twenty as failed.
  - {converged: true, within: 40s, of: last}
  - {false-positives: 0, always: true}
