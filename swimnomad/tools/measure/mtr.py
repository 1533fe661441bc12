"""Derive a network description from the reports of `mtr --report`, `--csv` and `--json`.

Only the last hop counts: routers on the way limit their ICMP replies, which looks like loss.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

from swimnomad.base.faults import DELAY_MAX, Latency
from swimnomad.base.names import Value
from swimnomad.errors import UsageError
from swimnomad.scenario.spec.cluster import NetworkSpec, Observed
from swimnomad.scenario.spec.prose import plural
from swimnomad.tools.measure.measurement import (
    Measurement,
    loss_bound,
    loss_note,
    one_way,
    rounded,
)
from swimnomad.tools.measure.stamps import StampReader

HEAD = re.compile(r"HOST: +\S+ +(?=\S)|^Mtr_Version,")
_HOP = re.compile(r"\d+\.(?:\|--| AS\S+)? +(\S+)")
_COLUMNS = ("Loss%", "Snt", "Best", "Avg", "Wrst")


class LastHop(Value, frozen=True):
    """The statistics of the last hop in one report. Round-trip times are in seconds."""

    host: str
    sent: int
    lost: int
    best: float
    mean: float
    worst: float


def read_mtr_text(lines: Iterable[str], source: str) -> tuple[list[LastHop], int]:
    """Return the last hop of each text or CSV report, and the number of lines not understood.

    Raises:
        UsageError: If a report is incomplete.
    """
    reports: list[dict[str, str]] = []
    columns: list[str] = []
    unknown, stamps = 0, StampReader()
    for line in lines:
        text = "" if "Start: " in line else stamps.split(line.strip())[1]
        if found := HEAD.search(text[:200]):
            columns = text.split(",") if found[0].endswith(",") else text[found.end() :].split()
            reports.append({})
        elif reports and text.startswith("MTR."):
            row = dict(zip(columns, text.split(","), strict=False))
            reports[-1] = {**row, "host": row.get("Ip", "")}
        elif reports and (found := _HOP.match(text)):
            row = dict(zip(reversed(columns), reversed(text.split()), strict=False))
            reports[-1] = {**row, "host": found[1]}
        elif text and not text.startswith("|"):  # `|` marks another router at the same hop
            unknown += 1
    return [_last_hop(report, source) for report in reports], unknown


def read_mtr_json(documents: Iterable[Any], source: str) -> Iterator[LastHop]:
    """Yield the last hop of each JSON report.

    Raises:
        UsageError: If a report is incomplete.
    """
    for document in documents:
        try:
            hop = dict(document["report"]["hubs"][-1])
        except (LookupError, TypeError, ValueError):
            hop = {}
        yield _last_hop(hop, source)


def _last_hop(row: Mapping[str, object], source: str) -> LastHop:
    if not row:
        raise UsageError(f"{source}: an mtr report has no hops")
    if missing := [name for name in _COLUMNS if name not in row]:
        problem = f"the last hop has no {missing[0]}"
        raise UsageError(f"{source}: {problem}; expected a complete report from mtr without -o")
    host = str(row.get("host", "???"))
    invalid = UsageError(f"{source}: invalid statistics for the last hop, {host[:80]!r}")
    try:
        loss, sent, best, mean, worst = (
            float(str(row[name]).removesuffix("%").replace(",", ".")) for name in _COLUMNS
        )
    except ValueError:
        raise invalid from None
    if not (0 <= loss <= 100 and 1 <= sent < 1e9 and 0 <= best <= mean <= worst <= DELAY_MAX * 1e3):
        raise invalid
    lost = round(sent * loss / 100)
    if lost >= int(sent):
        raise UsageError(f"{source}: the last hop never replied, so mtr did not reach the target")
    return LastHop(host, int(sent), lost, best / 1000, mean / 1000, worst / 1000)


def study_mtr(hops: Sequence[LastHop]) -> Measurement:
    """Estimate latency and packet loss from one or more reports."""
    sent, lost = sum(hop.sent for hop in hops), sum(hop.lost for hop in hops)
    mean = sum(hop.mean * (hop.sent - hop.lost) for hop in hops) / (sent - lost)
    best, worst = min(hop.best for hop in hops), max(hop.worst for hop in hops)
    low, middle, high = (rounded(trip / 2) for trip in (best, mean, worst))
    latency = Latency("constant", middle)
    if low < high:
        # With the mean at this quantile, the distribution has the measured mean.
        percent = min(max(round(100 * (high - middle) / (high - low), 1), 0.1), 99.9)
        latency = Latency("quantiles", values=(low, middle, high), shares=(0, percent / 100, 1))
    observed = Observed(0.0, loss_max=one_way(loss_bound(lost, lost, sent)))
    hosts = ", ".join(dict.fromkeys(hop.host for hop in hops))
    return Measurement(
        NetworkSpec(latency=latency, loss=one_way(lost / sent), observed=observed),
        (
            f"{plural(sent, 'ping')} to {hosts} (mtr's last hop), "
            f"{plural(sent - lost, 'reply', 'replies')}.",
            "Latency is half the round-trip time, fitted to the best, mean and worst.",
            loss_note(lost / sent),
            "mtr reports only totals, so stalls and bursts count as random loss.",
        ),
    )
