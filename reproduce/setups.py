"""The setup of each experiment, including the choices that its source leaves open."""

SETUPS: dict[str, str] = {
    "swim-detection": """
Profile `paper` with only the failure detector: no gossip, push/pull, TCP pings, suspicion timeout,
local health or latency. One member at a time is paused until it is probed or suspected. *Common
rounds*: synchronised periods and random targets. *Free-running*: 100 members with their own phases
and round-robin targets. At 1,000 members, the equivalent wait for the next probe is measured.
""",
    "swim-probing": """
The same detector, free-running, without faults. Messages are pings and acks.
""",
    "swim-false-detection": """
The same detector with 50 members, random targets and independent packet loss. Accusations are
counted per mean detection time, e/(e - 1) periods, as in the paper's formula.
""",
    "swim-infection": """
One update is piggybacked on pings and acks only. Free-running, random targets, no retransmit limit.
""",
    "formulas": """
The protocol's own functions are evaluated; the last row is measured with crashes.
""",
    "dissemination": """
LAN profile with only gossip, in synchronised 200 ms rounds, with the normal retransmit limit.
""",
    "memberlist-kill": """
100 members, LAN profile, 2 ms ± 1 ms latency, 1% loss. Each kill is at a random time in a new pool.
""",
    "memberlist-kill-sizes": """
LAN profile, 0.2 to 0.8 ms latency, no loss. Up to 60 members run Serf, larger pools only SWIM. Our
median is compared with one published run.
""",
    "tuning-suspicion": """
50 members, LAN profile, the same kills with both settings.
""",
    "tuning-retransmit": """
The source does not describe its setup. Ours has 50 members, the LAN profile and 30% loss; five
members pause for 4 s out of every 5 s, for 120 s. All failure events are counted.
""",
    "loss-alone": """
LAN profile with TCP pings, 2 ms ± 1 ms latency, and 1 to 5% loss.
""",
    "lifeguard-alpha": """
128 members, profile `paper`. C members are blocked for 32.768 s, as below, and the time to the
first failure event is pooled over C = 1 (four runs), 4, 8 (two each), 16 and 32. Each alpha uses
the same seeds.
""",
    "lifeguard": """
128 members, profile `paper`, 120 s per run, the same faults in all configurations. C members
repeatedly block on I/O for D seconds and run for I seconds, reading their backlog at Serf's 0.04 ms
per message; their clocks keep running. For each C in 1, 4, 8, 16, 32, every other cell is run of
the grid D = 0.128, 0.512, 2.048, 8.192, 16.384, 32.768 s by I = 1, 4, 16, 64, 256, 1,024, 4,096,
16,384 ms. A false positive is a failure event about a member that was never slow. Packets are
uncompressed.
""",
    "rapid": """
1,000 members, LAN profile with TCP pings. 1% of them lose either all inbound traffic for 20 s out
of every 40 s, or 80% of their packets on both UDP and TCP. The paper's text says that the lost
packets are outbound, and its caption says inbound, so both are run. *For good* means that no
healthy member listed it as alive in the last third of the run.
""",
    "rapid-bootstrap": """
On the model, with memberlist's LAN defaults. A process starts every 10 ms and joins the first one.
Each process reports its cluster size once per second. The paper's times are read from its figure,
and its processes shared 200 cores, whereas the model's CPU is unlimited.
""",
    "rapid-traffic": """
1,000 members, LAN profile with compression. Ten crash after 30 s of a run of 120 s; the paper does
not give its period. The bytes exclude packet headers, and include push/pulls.
""",
    "consul-segments": """
On the model, with Consul's defaults. For one minute, 0.5, 1, 2 or 4 of 66,000 clients per second
leave and restart 5 s later. One segment has 3,300 clients and a twentieth of that churn. The runs
are stored in `reproduce/scale/segments.json`, and [Large clusters](scale.md#segments) charts them.
""",
}
"""Setup by experiment name. Line breaks are ignored."""
