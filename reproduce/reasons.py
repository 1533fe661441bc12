"""Known reasons why a row misses its band. A reason is shown only while the row misses."""

REASONS: dict[str, str] = {
    "kill-100-p99": """
the published figure comes from only 30 kills, so it reflects the slowest one of them. Real Serf
agents reach 15.1 s over 370 kills (`python -m reproduce.real_serf`). Of those twelve batches of 30,
three stay below 12.7 s and one below 12 s; the others reach 13.0 to 16.1 s
""",
    "kill-100-real-p50": """
the band covers only the sampling error of the real kills. The medians differ by 0.16 s, less than
two standard errors of the difference, and the real agents shared two cores with other work
""",
    "rapid-loss-in-views": """
a member that loses only inbound packets still hears of each suspicion from one of many peers, and
its refutation is never lost. The paper's text describes outbound loss, which does give its picture
""",
    "rapid-bootstrap-1000": """
below 1,000 members a message is sent 12 times instead of 16, so in some runs a member misses one
and waits up to three minutes for a push/pull. The fastest run is close to the paper's figure
""",
    "rapid-traffic-mean": """
the mean depends on how long the quiet pool is observed around the crashes, which we had to choose.
Our bytes also exclude the IP, UDP and TCP headers
""",
    "lifeguard-healthy": """
there are too few events to compare, even under plain SWIM. An unknown part of the paper's figure
may come from a race in memberlist before 0.2.3, which is not simulated (see
[CPU starvation](starved-members.md))
""",
    "lifeguard-messages": """
the [safe rules](safe-rules.md) send reminders, mostly during Lifeguard's long suspicions. The
result also depends on the weights of the cells, which the paper omits and we take as equal.
Lifeguard saves messages up to D = 2.048 s; from 8.192 s it keeps probing members that plain SWIM
has marked failed
""",
}
"""Reason by row key. Line breaks are ignored."""

UNKNOWN = "the reason has not been found"
