"""Selects the repair that applies to a state by its cause and its premises."""

from collections import defaultdict
from typing import Any

from reproduce.repairs.cluster import Step


def applicable_steps(findings: list[dict[str, Any]], cause: str, premises: str) -> list[Step]:
    """Return the steps of the first repair of a cause that has these premises.

    It may have others too, except that it starts no stopped node unless `premises` says so.

    Args:
        findings: Those in the JSON output of `diagnose`.
        cause: The cause of the finding.
        premises: In the format of `State.premises`.

    Raises:
        RuntimeError: If there is no such repair, or a finding although `cause` is empty.
    """
    for finding in findings:
        for repair in finding["repairs"] if finding["cause"] == cause else ():
            if _has_premises(repair, premises):
                return list(repair["steps"])
    if cause or findings:
        offered = [
            (finding["cause"], [_describe(repair) for repair in finding["repairs"]])
            for finding in findings
        ]
        expected = f"a repair for {cause} with {premises!r}" if cause else "no finding"
        raise RuntimeError(f"expected {expected}, got {offered}")
    return []


def _has_premises(repair: dict[str, Any], premises: str) -> bool:
    actual = _nodes_by_kind(repair)
    if "stopped" in actual and premises and "stopped" not in premises:
        return False
    for premise in premises.split():
        kind, _, nodes = premise.partition(":")
        if kind not in actual or (nodes and actual[kind] != set(nodes.split(","))):
            return False
    return True


def _nodes_by_kind(repair: dict[str, Any]) -> dict[str, set[str]]:
    nodes: dict[str, set[str]] = defaultdict(set)
    for premise in repair["premises"]:
        nodes[premise["kind"]].update(node.removesuffix(".global") for node in premise["nodes"])
    return nodes


def _describe(repair: dict[str, Any]) -> str:
    """Return a repair's premises in the format of `State.premises`."""
    premises = _nodes_by_kind(repair).items()
    return " ".join(f"{kind}:{','.join(sorted(nodes))}" for kind, nodes in premises)
