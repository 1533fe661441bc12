"""Derive a network description from `tshark` output for the TCP segments in a capture.

A handshake takes one full round trip regardless of the capture point, which gives the latency.
Retransmissions give the loss rate.
"""

from __future__ import annotations

import csv
import re
from collections import Counter
from collections.abc import Iterable

from swimnomad.errors import UsageError
from swimnomad.scenario.spec.cluster import NetworkSpec, Observed
from swimnomad.scenario.spec.units import write_share
from swimnomad.tools.measure.measurement import Measurement, distribution, loss_bound, rounded_rate

STREAM, LENGTH = "tcp.stream", "tcp.len"
TRIP, AGAIN = "tcp.analysis.initial_rtt", "tcp.analysis.retransmission"
FIELDS = (STREAM, LENGTH, TRIP, AGAIN)
COMMAND = f"tshark -r FILE -Y tcp -T fields -E header=y {' '.join(f'-e {one}' for one in FIELDS)}"
TRIP_MAX = 300.0
"""Seconds after which every TCP stack has abandoned a handshake."""
_SEPARATOR = re.compile(r"[\t,;]")


def study_capture(lines: Iterable[str], source: object) -> Measurement:
    """Estimate latency and packet loss from a capture.

    Raises:
        UsageError: If the text is malformed or contains no handshake. The message names `source`.
    """
    rows = ((number, line) for number, line in enumerate(lines, 1) if line.strip(' \t,;"'))
    _, head = next(rows, (0, ""))
    # Only the header shows the separator: in the rows, a comma may be a decimal comma.
    separator = found[0] if (found := _SEPARATOR.search(head)) else "\t"
    names = [name.lower() for name in _cells(head, separator)]
    if missing := [field for field in FIELDS if field not in names]:
        problem = f"missing column {missing[0]}"
        raise UsageError(f"{source}: {problem}; expected the output of `{COMMAND}`")
    places = [names.index(field) for field in FIELDS]
    trips: dict[str, float] = {}
    segments = again = 0
    for number, line in rows:
        values = _cells(line, separator)
        if any(values[len(names) :]) or (separator == "," and len(values) > len(names)):
            text = f"expected {len(names)} columns, got {len(values)}"
            hint = "; with decimal commas, separate the columns with tabs" * (separator == ",")
            raise UsageError(f"{source}:{number}: {text}{hint}")
        try:
            # Editors strip the tab before an empty last column.
            stream, length, trip, repeated = ([*values, ""][place] for place in places)
            if trip:
                trips.setdefault(stream, _seconds(trip))
            if int(length or 0) > 0:
                segments += 1
                again += repeated.lower() not in ("", "0", "false")
        except (ValueError, IndexError):
            text = f"expected {len(names)} columns matching the header, got {line[:80]!r}"
            raise UsageError(f"{source}:{number}: {text}") from None
    if not trips:
        text = "no TCP handshake found; try a longer capture"
        raise UsageError(f"{source}: {text}")
    share = again / segments if segments else 0.0
    network = NetworkSpec(
        latency=distribution(Counter(trip / 2 for trip in trips.values())),
        loss=rounded_rate(share),
        observed=Observed(0.0, loss_max=rounded_rate(loss_bound(again, again, max(segments, 1)))),
    )
    return Measurement(
        network,
        (
            f"Measured {len(trips)} TCP handshakes. Latency is half the round-trip time.",
            f"Loss: {write_share(rounded_rate(share))} of {segments} segments were retransmitted.",
            "Stalls cannot be measured from a TCP capture.",
        ),
    )


def _cells(line: str, separator: str) -> list[str]:
    try:
        cells = next(csv.reader([line], delimiter=separator, skipinitialspace=True))
    except (csv.Error, StopIteration):
        cells = [line]
    return [cell.strip() for cell in cells]


def _seconds(text: str) -> float:
    seconds = float(text.replace(",", "."))
    if not 0 <= seconds <= TRIP_MAX:
        raise ValueError(text)
    return seconds
