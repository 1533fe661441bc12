"""The simulated operator, who chooses one repair and follows its steps."""

import json
import subprocess
from collections.abc import Mapping, Sequence
from typing import Any

from reproduce.repairs.cluster import Step
from reproduce.repairs.mistakes.fleet import Fleet
from reproduce.repairs.mistakes.inventory import Inventory
from reproduce.repairs.mistakes.manual_steps import interpret
from reproduce.repairs.mistakes.premises import is_true

Repair = Mapping[str, Any]
"""A repair in the JSON output of `diagnose`."""


def choose_repair(inventory: Inventory, findings: Sequence[Mapping[str, Any]]) -> Repair | None:
    """Return the first repair whose premises are true and whose steps the operator can do."""
    repairs = (repair for finding in findings for repair in finding["repairs"])
    return next((repair for repair in repairs if _is_usable(inventory, repair)), None)


def _is_usable(inventory: Inventory, repair: Repair) -> bool:
    if not repair["steps"]:
        return False
    if any(interpret(inventory, step) is None for step in manual_steps(repair)):
        return False
    premises = repair["premises"]
    return all(is_true(inventory, premise["kind"], premise["nodes"]) for premise in premises)


def manual_steps(repair: Repair) -> list[Step]:
    return [step for step in repair["steps"] if step["action"] == "manual"]


def follow(fleet: Fleet, repair: Repair) -> list[str]:
    """Do all steps of a repair, even after a failure, and return the output of the failed ones."""
    failures = []
    for step in repair["steps"]:
        try:
            _execute(fleet, step)
        except (RuntimeError, OSError, subprocess.TimeoutExpired) as error:
            failures.append(f"{json.dumps(step)}\n{error}")
    return failures


def _execute(fleet: Fleet, step: Step) -> None:
    if step["action"] == "manual":
        action = interpret(fleet.inventory, step)
        assert action is not None
        action.perform(fleet)
        return
    machine = fleet.inventory.find(step["node"])
    if machine is None or machine.is_destroyed:
        raise RuntimeError(f"{step['node']} has no machine")
    match step["action"]:
        case "stop":
            fleet.stop_server(machine.name)
        case "start":
            fleet.start_server(machine.name)
        case _:
            fleet.execute({**step, "node": machine.name})
