"""Derive a network description from the reports of `mtr --report`, `--csv` and `--json`.

Only the last hop counts: routers on the way limit their ICMP replies, which looks like loss.
"""

import math
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

from swimnomad.base.latency import DELAY_MAX, Latency
from swimnomad.base.prose import plural
from swimnomad.base.values import Value
from swimnomad.errors import UsageError
from swimnomad.scenario.spec.network import NetworkSpec, Observed
from swimnomad.scenario.spec.units import write_share
from swimnomad.tools.measure.measurement import (
    Measurement,
    loss_bound,
    loss_note,
    one_way,
    rounded,
    rounded_rate,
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
    lost_max: int
    """The most lost pings that round to the reported percentage."""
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
            # The column with a blank heading holds the number of lost pings.
            reports[-1] = {"Drop": row.get(" ", ""), **row, "host": row.get("Ip", "")}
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
        except LookupError, TypeError, ValueError:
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
    lost, lost_max = _lost_pings(row, int(sent), loss)
    if lost >= int(sent):
        raise UsageError(f"{source}: the last hop never replied, so mtr did not reach the target")
    return LastHop(host, int(sent), lost, lost_max, best / 1000, mean / 1000, worst / 1000)


def _lost_pings(row: Mapping[str, object], sent: int, percent: float) -> tuple[int, int]:
    """Return the estimated and the largest possible number of lost pings."""
    # Text reports have one decimal, and CSV two. JSON has two or more, without trailing zeros.
    text = row["Loss%"]
    decimals = len(re.sub(r"^\d*[.,]?|%$", "", text)) if isinstance(text, str) else 2
    margin = sent * 0.5 * 10**-decimals / 100
    estimate = sent * percent / 100
    count = str(row.get("Drop", ""))
    if re.fullmatch("[0-9]{1,9}", count) and abs(int(count) - estimate) <= margin + 1:
        return int(count), int(count)
    return round(estimate), max(round(estimate), math.floor(estimate + margin))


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
    lost_max = sum(hop.lost_max for hop in hops)
    observed = Observed(0.0, loss_max=one_way(loss_bound(lost_max, lost_max, sent)))
    replies, loss = plural(sent - lost, "reply", "replies"), [loss_note(lost / sent)]
    if lost_max > lost:
        replies = f"at least {plural(sent - lost_max, 'reply', 'replies')}"
        most = f"up to {write_share(rounded_rate(lost_max / sent))} of round trips"
        loss = [*loss, f"It may be {most}."] if lost else [f"Loss: {most}."]
        loss.append("mtr rounds the percentage of lost pings; only `mtr --csv` has their number.")
    hosts = ", ".join(dict.fromkeys(hop.host for hop in hops))
    return Measurement(
        NetworkSpec(latency=latency, loss=one_way(lost / sent), observed=observed),
        (
            f"{plural(sent, 'ping')} to {hosts} (mtr's last hop), {replies}.",
            "Latency is half the round-trip time, fitted to the best, mean and worst.",
            *loss,
            "mtr reports only totals, so stalls and bursts count as random loss.",
        ),
    )
