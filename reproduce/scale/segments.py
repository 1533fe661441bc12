"""Serf's intent queue under churn, in one pool of 66,000 Consul clients and in one of 20 segments.

HashiCorp's "Consul Scale Test Report to Observe Gossip Stability" made this comparison with real
agents. Its churn rate is not known to us, so several are run. The slow runs are stored.
"""

import json
import sys
from collections.abc import Sequence
from pathlib import Path
from xml.etree.ElementTree import tostring

from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_scenario
from swimnomad.tools.report.axes import Axis, Frame
from swimnomad.tools.report.line_chart import line_chart
from swimnomad.tools.report.markup import tag

FILE = Path(__file__).with_suffix(".json")
FRAME = Frame(520, 190, left=62, right=495, top=10, floor=148)
CHART = Path(__file__).resolve().parents[2] / "docs" / "images" / "intent-queue.svg"
CLIENTS, SEGMENTS = 66_000, 20
RATES = (0.5, 1.0, 2.0, 4.0)
"""Clients in the whole fleet that leave and restart per second."""
SECONDS = 60
_STYLE = """
svg { background: white; font: 12px sans-serif; } line { stroke: #d8dde3; }
text { fill: #4a5360; text-anchor: middle; } .name { text-anchor: end; }
path { fill: none; stroke-width: 2; } .label { text-anchor: start; stroke: none; }
path.series-3 { stroke: #c7372f; } text.series-3 { fill: #c7372f; }
path.series-0 { stroke: #2f6fc7; } text.series-0 { fill: #2f6fc7; }
"""


def intent_peak(members: int, rate: float, seconds: float = SECONDS) -> int:
    """Return the deepest intent queue in a pool in which `rate` members restart per second."""
    text = f"""
    cluster: {{product: consul, nodes: {members}, start: converged}}
    steps: [churn: {{how: leave, every: {1 / rate:g}s, down: 5s, for: {seconds:g}s}}]
    duration: {seconds:g}s
    """
    result = run_scenario(load_text(text, "model"), 1, RunOptions(on="model"))
    return result.queues.intents.peak or 0


def stored_peaks(rates: Sequence[float] = RATES) -> tuple[list[int], list[int]]:
    """Return the peaks at each rate in the whole pool and in one segment. Run the missing ones."""
    stored: dict[str, int] = json.loads(FILE.read_text()) if FILE.exists() else {}

    def peak(members: int, rate: float) -> int:
        if (key := f"{members}/{rate:g}") not in stored:
            print(f"model: {members:,} members, {rate:g} restarts per second", file=sys.stderr)
            stored[key] = intent_peak(members, rate)
            FILE.write_text(json.dumps(stored, indent=1) + "\n")
        return stored[key]

    in_segment = [peak(CLIENTS // SEGMENTS, rate / SEGMENTS) for rate in rates]
    return [peak(CLIENTS, rate) for rate in rates], in_segment


def write_chart() -> None:
    """Draw the intent queue against the churn rate, as an image for the manual."""
    whole, segment = stored_peaks()
    lines = {
        f"one pool of {CLIENTS:,}": (3, list(zip(RATES, whole, strict=True))),
        f"one of {SEGMENTS} segments": (0, list(zip(RATES, segment, strict=True))),
    }
    across = Axis.up_to(max(RATES), 4, "{:g} per s".format)
    up = Axis.up_to(max(whole), 4, "{:,.0f}".format)
    caption = "The deepest intent queue against the churn rate"
    drawing = line_chart(caption, lines, across, up, frame=FRAME)[1]
    drawing.attrib |= {"xmlns": "http://www.w3.org/2000/svg", "width": str(FRAME.width)}
    drawing.append(tag("style", _STYLE))
    for row, (label, (colour, _)) in enumerate(lines.items()):
        drawing.append(
            tag("text", label, x=FRAME.left + 10, y=26 + 16 * row, class_=f"label series-{colour}")
        )
    CHART.write_text(tostring(drawing, "unicode") + "\n", encoding="utf-8")
    print(f"Wrote {CHART}.")
