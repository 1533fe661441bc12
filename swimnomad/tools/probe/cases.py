"""Build findings from the texts in `cases.toml`."""

from __future__ import annotations

import re
import tomllib
from collections.abc import Iterable
from pathlib import Path
from typing import Final

import msgspec

from swimnomad.base.names import Value
from swimnomad.base.prose import abbreviated, natural_order
from swimnomad.tools.diagnose.findings import Alternative, Confidence, Finding, Observation
from swimnomad.tools.probe.survey import ClusterSurvey, Reply

EVIDENCE_MAX: Final = 6
Seen = list[tuple[str, str]]
"""Evidence: the node that made each test, and the result."""


class _Case(Value, frozen=True, forbid_unknown_fields=True):
    """One way in which a cause shows."""

    cause: str
    advice: str
    """Keys of the table `advice`, separated by spaces."""
    summary: str = "{problem}."
    others: tuple[str, ...] = ()
    decide: str = ""
    confidence: Confidence | None = None


_TEXTS: Final = tomllib.loads(Path(__file__).with_name("cases.toml").read_text(encoding="utf-8"))
CASES: Final = msgspec.convert(_TEXTS["cases"], dict[str, _Case])


def reply_text(reply: Reply) -> str:
    """Describe a reply as a predicate, such as `refuses TCP connections`."""
    return f"{_TEXTS['replies'][reply.kind]}{f' ({reply.detail})' if reply.detail else ''}"


def ordered(names: Iterable[str]) -> tuple[str, ...]:
    """Return names in their natural order."""
    return tuple(sorted(names, key=natural_order))


def make_finding(
    survey: ClusterSurvey, key: str, nodes: Iterable[str], seen: Seen, **values: object
) -> Finding:
    """Return the finding for a case; `values` fill in its summary."""
    case, names = CASES[key], ordered(nodes)
    hints = survey.product.hints._asdict()
    hints["protocols"] = "TCP" if survey.product.packets == "tcp" else "TCP and UDP"
    ports = {node.address.port for node in survey.members.values() if node.name in names}
    if len(ports) == 1 and case.cause != "join-failed":
        hints["port"] = f"port {ports.pop()}"
    texts = [_TEXTS["advice"][one] for one in case.advice.split()]
    usable = [text for text in texts if all(map(hints.get, re.findall(r"\{(\w+)", text)))]
    return Finding(
        case.cause,
        names,
        case.confidence or ("medium" if case.others else "high"),
        survey.start,
        survey.end,
        case.summary.format(nodes=abbreviated(names) if names else "", **values),
        alternatives=tuple(Alternative(other, names) for other in case.others),
        decide=case.decide,
        advice=tuple(text.format_map(hints) for text in usable),
        observations=tuple(Observation(survey.end, *one) for one in seen[:EVIDENCE_MAX]),
    )
