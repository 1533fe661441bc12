"""Protects the machine from runs on the model that need too much memory."""

from swimnomad.errors import OperationError
from swimnomad.scenario.files.capacity import RESERVE_BYTES, free_bytes, usable_bytes
from swimnomad.scenario.files.storms import skips_joins, storm_of
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.sim.model_limits import CELL_BYTES, KEY_BYTES, MEMBER_BYTES, MEMBERS_MAX, SLOTS_MAX


def memory_problems(scenario: Scenario, available: float | None) -> Problems:
    """Yield an error if a scenario needs too much memory; see `usable_bytes`."""
    storm = storm_of(scenario)
    if storm.nodes > MEMBERS_MAX:
        yield Problem(
            "steps", f"expected at most {MEMBERS_MAX:,} nodes in all, got {storm.nodes:,}"
        )
        return
    needed = storm.nodes * (MEMBER_BYTES + storm.in_flux * CELL_BYTES)
    free = usable_bytes(available) if needed > RESERVE_BYTES else needed
    if needed > free or storm.in_flux >= SLOTS_MAX:
        limit = f"only {free / 1e9:.1f} GB are free"
        if needed <= free:
            limit = f"the model's limit is {SLOTS_MAX - 1:,} at once"
        is_empty = scenario.cluster.start == "empty" and not skips_joins(scenario)
        yield Problem(
            "cluster.start" if is_empty else "steps",
            f"starting or stopping {storm.in_flux:,} of {storm.nodes:,} nodes at once needs about"
            f" {needed / 1e9:,.1f} GB of memory on the model; {limit}."
            f" Try {'`start: converged`' if is_empty else 'smaller batches'} or fewer nodes",
        )


def check_model_memory(members: int, slots: int) -> None:
    """Check that the model can follow this many members or events at once, before it tries.

    Raises:
        OperationError: If too little memory is free.
    """
    what = f"{slots:,} of {members:,} members whose status is changing"
    _check_free(members * slots * CELL_BYTES, what, "milder faults")


def check_key_memory(members: int, keys: int) -> None:
    """Like `check_model_memory`, for the updates and ring entries that each member can hold."""
    what = f"{keys:,} updates or ring entries on each of {members:,} members"
    _check_free(members * keys * KEY_BYTES, what, "fewer updates, a smaller `ring`")


def _check_free(needed: float, what: str, remedy: str) -> None:
    if needed > RESERVE_BYTES and needed > (free := max(free_bytes() - RESERVE_BYTES, 0)):
        text = (
            f"the model was stopped, because it needs about {needed / 1e9:,.1f} GB of memory for"
            f" {what}; only {free / 1e9:.1f} GB are free. Try fewer nodes, {remedy} or fewer"
            " `--jobs`"
        )
        raise OperationError(text, may_have_happened=False)
