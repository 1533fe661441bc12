"""The tables that compare the model with the exact simulator."""

from collections.abc import Iterator, Mapping, Sequence

from reproduce.scale.agreement import Agreement, agreement
from reproduce.scale.trials import Case, Figures

TABLES = (
    {
        "suspected": "First suspicion",
        "detected": "First failure event",
        "spread": "Suspicion reaches 90 %",
        "known": "First to last failure event",
    },
    {
        "false_deaths": "Wrongly declared dead",
        "false_verdicts": "False positives per member",
        "refutations": "Refutations",
        "datagrams": "Datagrams per member and interval",
    },
)
"""Figure to heading."""
Pairs = Sequence[tuple[Figures, Figures]]
"""For each trial, the figures of the exact simulator and of the model."""


def agreements(pairs: Pairs) -> dict[str, Agreement]:
    """Compare every figure."""
    exact, model = (zip(*side, strict=True) for side in zip(*pairs, strict=True))
    return dict(zip(Figures._fields, map(agreement, exact, model, strict=True), strict=True))


def comparison_lines(runs: Mapping[Case, Pairs]) -> Iterator[str]:
    """Markdown: a row for each case, and one for all trials of each size."""
    rows: dict[str, dict[str, Agreement]] = {}
    for members in dict.fromkeys(case.members for case in runs):
        groups = {case.settings: pairs for case, pairs in runs.items() if case.members == members}
        groups["*all*"] = [pair for pairs in groups.values() for pair in pairs]
        for name, pairs in groups.items():
            if len(pairs) > 1:
                rows[f"{members:,} | {name} | {len(pairs)}"] = agreements(pairs)
    cells = [one for row in rows.values() for one in row.values()]
    yield f"{sum(one.holds for one in cells)} of {len(cells)} figures agree."
    for table in TABLES:
        yield ""
        yield f"| Members | Settings | Seeds | {' | '.join(table.values())} |"
        yield "|---" * (3 + len(table)) + "|"
        for head, row in rows.items():
            yield f"| {head} | {' | '.join(_cell(row[name]) for name in table)} |"


def _cell(one: Agreement) -> str:
    digits = 3 if one.allowed < 0.1 else 2
    text = f"{one.model:.{digits}f} ({one.exact:.{digits}f} ± {one.allowed:.{digits}f})"
    return text if one.holds else f"**{text} miss**"
