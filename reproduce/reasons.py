"""Why rows miss their bands, as far as it was found out; shown only while they miss."""

from __future__ import annotations

REASONS: dict[str, str] = {
    "kill-100-p99": """
the published figure rests on 30 kills, and they were a quick batch. The reports of one kill come
within half a second of each other, so this percentile is about which victim was found last. Real
Serf agents, killed 370 times in such a network (`python -m reproduce.real_serf`), come to 15.1 s;
of their twelve batches of 30 three stay below 12.7 s and one below 12 s, the others reach 13.0 to
16.1 s. The row on those kills stands beside this one
""",
    "kill-100-real-p50": """
the band holds what is uncertain about the real kills only, not about the simulated ones, which are
as many. The two medians lie 0.15 s apart, less than two standard errors of such a difference. The
real agents also shared two processors with other work (load 5 to 22; they ran first, at nice -10),
and what comes late for that reason counts as well
""",
    "lifeguard-healthy": """
too few to compare: healthy members report hardly any false positive in these runs, under plain SWIM
either. In the paper they did. memberlist before 0.2.3 had a fault that makes them: if a suspicion
runs out while the refutation is being read, the verdict carries the refutation's own incarnation,
and everybody believes it. Real Serf agents that are short of processor time show this with
memberlist 0.2.2, and did not with 0.5.2 (`docs/explanation/starved-members.md`);
simulated members follow the
newer rule. How much of the paper's figure comes from this fault is not known
""",
    "lifeguard-messages": """
the simulated members follow this program's safe rules (`docs/explanation/safe-rules.md`), which
memberlist has not: they answer stale claims with reminders, and Lifeguard's members, who hold each
other suspect for long, give most occasion. Beyond that, short slowness and long pull in opposite
directions: up to D = 2.048 s Lifeguard's slow members probe less often and save messages; from
8.192 s on plain SWIM declares them dead and spends nothing on them, while Lifeguard still probes
them and passes confirmations on. The paper does not say how its cells weigh; here each weighs the
same
""",
}
"""Row to the reason of its miss; line breaks mean nothing."""

UNKNOWN = "the reason has not been found"
