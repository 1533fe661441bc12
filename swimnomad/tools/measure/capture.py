"""Reads what `tshark` tells of the TCP segments in a packet capture.

A handshake takes one full round trip, wherever the packets were captured. Segments that were sent
again tell of losses.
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
    """What the segments of a capture say of a network.

    Raises:
        UsageError: If it is no such text, or holds no handshake; names `source`.
    """
    head, *lines = text.strip("\n").split("\n")
    names = [name.strip().strip('"') for name in _SEPARATOR.split(head)]
    if missing := [field for field in FIELDS if field not in names]:
        found = f"found no column {missing[0]}"
        raise UsageError(f"{source}: {found}; allowed is what `{COMMAND}` prints")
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
            text = f"found {line[:80]!r}; allowed are {len(names)} columns as the first line has"
            raise UsageError(f"{source}:{number}: {text}") from None
    if not trips:
        text = "found no TCP connection that began in it; capture for longer"
        raise UsageError(f"{source}: {text}")
    share = again / segments if segments else 0.0
    network = NetworkSpec(
        latency=distribution([trip / 2 for trip in trips.values()]), loss=rounded(share)
    )
    return Finding(
        network,
        (
            f"Handshakes of {len(trips)} TCP connections. Latency is half of their round trips.",
            f"Loss: {write_share(rounded(share))} of {segments} segments were sent again.",
            "A capture of TCP does not tell of stalls.",
        ),
    )
