"""Derive a network description from `tshark` output for the TCP segments in a capture.

A handshake takes one full round trip regardless of the capture point, which gives the latency.
Retransmissions give the loss rate.
"""

from __future__ import annotations

import re

from swimnomad.errors import UsageError
from swimnomad.scenario.spec.cluster import NetworkSpec
from swimnomad.scenario.spec.units import write_share
from swimnomad.tools.measure.finding import Finding, distribution, rounded

STREAM, LENGTH = "tcp.stream", "tcp.len"
TRIP, AGAIN = "tcp.analysis.initial_rtt", "tcp.analysis.retransmission"
FIELDS = (STREAM, LENGTH, TRIP, AGAIN)
COMMAND = f"tshark -r FILE -Y tcp -T fields -E header=y {' '.join(f'-e {one}' for one in FIELDS)}"
_SEPARATOR = re.compile(r"[\t,;]")


def study_capture(text: str, source: object) -> Finding:
    """Estimate latency and packet loss from a capture.

    Raises:
        UsageError: If the text is malformed or contains no handshake. The message names `source`.
    """
    head, *lines = text.strip("\n").split("\n")
    names = [name.strip().strip('"') for name in _SEPARATOR.split(head)]
    if missing := [field for field in FIELDS if field not in names]:
        found = f"missing column {missing[0]}"
        raise UsageError(f"{source}: {found}; expected the output of `{COMMAND}`")
    places = [names.index(field) for field in FIELDS]
    trips: dict[str, float] = {}
    segments = again = 0
    for number, line in enumerate(lines, 2):
        values = [value.strip().strip('"') for value in _SEPARATOR.split(line)]
        if not any(values):
            continue
        try:
            stream, length, trip, repeated = (values[place] for place in places)
            if trip:
                trips.setdefault(stream, float(trip))
            if int(length or 0) > 0:
                segments += 1
                again += repeated not in ("", "0", "False")
        except (ValueError, IndexError):
            text = f"expected {len(names)} columns matching the header, got {line[:80]!r}"
            raise UsageError(f"{source}:{number}: {text}") from None
    if not trips:
        text = "no TCP handshake found; try a longer capture"
        raise UsageError(f"{source}: {text}")
    share = again / segments if segments else 0.0
    network = NetworkSpec(
        latency=distribution([trip / 2 for trip in trips.values()]), loss=rounded(share)
    )
    return Finding(
        network,
        (
            f"Measured {len(trips)} TCP handshakes. Latency is half the round-trip time.",
            f"Loss: {write_share(rounded(share))} of {segments} segments were retransmitted.",
            "Stalls cannot be measured from a TCP capture.",
        ),
    )
