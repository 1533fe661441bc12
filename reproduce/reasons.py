"""Known reasons why a row misses its band. A reason is shown only while the row misses."""

from __future__ import annotations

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
