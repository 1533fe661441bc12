"""Small parts of findings that several modules need."""

from collections.abc import Iterable, Sequence

from msgspec.structs import replace

from swimnomad.base.prose import abbreviated
from swimnomad.tools.diagnose.findings import (
    EVIDENCE_MAX,
    Confidence,
    Finding,
    Observation,
    Repair,
    RepairStep,
)
from swimnomad.tools.diagnose.state.model.node import Node, names_of

NOTHING_LOST = "Nothing is lost."


def finding(
    cause: str,
    nodes: Iterable[str],
    summary: str,
    evidence: Iterable[tuple[str, str]],
    *,
    repairs: Iterable[Repair] = (),
    advice: Iterable[str] = (),
    confidence: Confidence = "high",
) -> Finding:
    """Return a finding without times. `evidence` has a node and its answer in each pair."""
    observations = [Observation(0.0, node, text) for node, text in dict.fromkeys(evidence)]
    return Finding(
        cause=cause,
        nodes=tuple(nodes),
        confidence=confidence,
        start=None,
        end=None,
        summary=summary,
        observations=tuple(observations[:EVIDENCE_MAX]),
        repairs=tuple(repairs),
        advice=tuple(dict.fromkeys(filter(None, advice))),
    )


def dated(found: Finding, start: float, end: float) -> Finding:
    """Return a finding with the times of its first and last reading."""
    observations = tuple(replace(observation, time=end) for observation in found.observations)
    return replace(found, start=start, end=end, observations=observations)


def manual(node: str, instruction: str) -> RepairStep:
    """Return a step that no command can do."""
    return RepairStep(node, "manual", content=instruction)


def by_number(items: Sequence[object], one: str, several: str) -> str:
    """Return the wording that agrees with the number of items."""
    return one if len(items) == 1 else several


def either(names: Sequence[str]) -> str:
    """Join names as in `a, b or c`."""
    return " or ".join(filter(None, (", ".join(names[:-1]), names[-1])))


def named(nodes: Iterable[Node]) -> str:
    """Join the names of nodes as in `a, b and c`."""
    return abbreviated(names_of(nodes))


def subject(nodes: Sequence[Node], one: str, several: str) -> str:
    """Return the names of nodes with the verb that agrees, as in `a and b are`."""
    return f"{named(nodes)} {by_number(nodes, one, several)}"
