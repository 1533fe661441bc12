"""Runs `diagnose` on one state, and follows its repair."""

from pathlib import Path
from typing import Any

from reproduce.repairs import (  # noqa: F401 - registers states
    addresses,
    alertmanager,
    dskit,
    firewalls,
    healthy,
    membership,
    quorum,
    servers,
    splits,
)
from reproduce.repairs.checkout import diagnose
from reproduce.repairs.cluster import Cluster, Step
from reproduce.repairs.selection import applicable_steps
from reproduce.repairs.states import STATES, State

_LEADER = "/v1/status/leader?stale"


def saved_path(directory: Path, name: str) -> Path:
    """Return the file for a state's saved answers, in the directory of its product and verdict."""
    product, _, rest = name.partition("-")
    return directory / product / STATES[name].verdict / f"{rest}.json"


def diagnose_state(name: str) -> dict[str, Any]:
    """Break a cluster, and return the result of `diagnose`; call this in a sandbox."""
    cluster = Cluster(STATES[name].product)
    STATES[name].setup(cluster)
    return diagnose(cluster)


def try_state(name: str) -> dict[str, Any]:
    """Break a cluster and repair it; call this in a sandbox.

    Returns:
        The result of `diagnose`, the steps that were `executed`, and the `problem` with the repair
        or an empty string.
    """
    state = STATES[name]
    cluster = Cluster(state.product)
    state.setup(cluster)
    result = diagnose(cluster)
    if (verdict := result["state"].get("verdict")) != state.verdict:
        return {**result, "problem": f"expected the verdict {state.verdict}, got {verdict}"}
    if not state.has_repair:
        causes = " ".join(finding["cause"] for finding in result["findings"])
        problem = f"expected {state.cause or 'no finding'}, got {causes or 'no finding'}"
        return {**result, "problem": "" if causes == state.cause else problem}
    try:
        result["executed"] = _repair(cluster, state, result["findings"])
        cluster.until(cluster.is_healthy)
    except (RuntimeError, TimeoutError) as error:
        return {**result, "problem": f"{type(error).__name__}: {error}"}
    return {**result, "problem": ""}


def _repair(cluster: Cluster, state: State, findings: list[dict[str, Any]]) -> list[Step]:
    """Execute the steps that apply, and return those of the first diagnosis."""
    steps = applicable_steps(findings, state.cause, state.premises)
    for step in steps:
        cluster.execute(step)
    if state.then is not None:
        cluster.until(lambda: all(cluster.call(name, _LEADER) for name in cluster.servers))
        for step in applicable_steps(diagnose(cluster)["findings"], *state.then):
            cluster.execute(step)
    return steps
