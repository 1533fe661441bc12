"""Network descriptions from tshark's list of TCP segments."""

from __future__ import annotations

import re

import pytest

from swimnomad.base.faults import Latency
from swimnomad.errors import UsageError
from swimnomad.tools.measure.capture import study_capture

HEAD = "tcp.stream\ttcp.len\ttcp.analysis.initial_rtt\ttcp.analysis.retransmission\n"
SEGMENTS = f"""\
{HEAD}0\t0\t\t
0\t0\t0.040000000\t
0\t200\t0.040000000\t
0\t200\t0.040000000\t1
1\t0\t0.020000000\t
1\t1400\t0.020000000\t
1\t1400\t0.020000000\t
2\t10\t\t
"""


@pytest.mark.parametrize("separator", ["\t", ",", ";"])
def test_rtt_and_loss_are_derived_from_handshakes_and_retransmissions(separator: str) -> None:
    found = study_capture(SEGMENTS.replace("\t", separator).splitlines(), "capture.txt")
    assert found.network.latency == Latency(
        "quantiles", values=(0.01, 0.01, 0.02), shares=(0.0, 0.5, 1.0)
    )
    assert found.network.loss == 0.2
    assert "Measured 2 TCP handshakes" in found.notes[0]


@pytest.mark.parametrize(
    ("text", "complaint"),
    [
        ("", ": missing column tcp.stream; expected the output of `tshark -r FILE"),
        ("UDP Conversations\nFilter:<No Filter>\n", ": missing column tcp.stream"),
        (HEAD, ": no TCP handshake found"),
        (f"{HEAD}0\t10\t\t\n", ": no TCP handshake found"),
        (f"{HEAD}0\tmany\t0.1\t\n", ":2: expected 4 columns matching the header, got '0\\tmany"),
        (f"{HEAD}0\t10\t0.1\t\n0\n", ":3: expected 4 columns matching the header, got '0'"),
        (f"{HEAD}0\t10\tnan\t\n", ":2: expected 4 columns matching the header"),
        (f"{HEAD}0\t10\t0,1\t\n".replace("\t", ","), ":2: expected 4 columns, got 5; with decimal"),
    ],
)
def test_invalid_capture_is_rejected(text: str, complaint: str) -> None:
    with pytest.raises(UsageError, match=re.escape("capture.txt" + complaint)):
        study_capture(text.splitlines(), "capture.txt")


@pytest.mark.parametrize("row", ["0;10;0,02;", '0,10,"0,02",', "0\t10\t2,0E-02"])
def test_decimal_commas_are_read(row):
    found = study_capture([HEAD.strip().replace("\t", row[1]), row], "capture.txt").network
    assert (found.latency, found.loss) == (Latency("constant", 0.01), 0)
