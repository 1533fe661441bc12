"""Whether a rollout was safe, unsafe or unknown, for `run --seeds` and `tune`."""

from collections.abc import Sequence

from swimnomad.base.prose import all_of, plural
from swimnomad.products.catalog import product_named
from swimnomad.scenario.facts.events import Outcome
from swimnomad.scenario.results.result import Result, figure_of, figures_in


def rollout_outcome(result: Result) -> Outcome:
    """Return whether a run passed, always had a running node, and kept its quorum.

    A cluster without Raft or a ring has no quorum, and must have no flap instead.
    """
    kept_quorum = _kept_quorum(result)
    is_harmed = result.flaps > 0 if kept_quorum is None else not kept_quorum
    if (is_harmed and not result.unsimulated) or result.all_down_s or result.outcome == "failed":
        return "failed"
    return "unknown" if _why_unknown(result) else "passed"


def describe_safety(results: Sequence[Result]) -> str:
    """Return a clause that says in how many runs a rollout was unsafe, unknown or safe."""
    total = len(results)

    def runs(count: int) -> str:
        return all_of(total, "run") if count == total else f"{count:,} of {plural(total, 'run')}"

    if unsafe := sum(rollout_outcome(result) == "failed" for result in results):
        return f"the rollout was unsafe in {runs(unsafe)}"
    if reasons := list(filter(None, map(_why_unknown, results))):
        return f"the safety of the rollout is unknown in {runs(len(reasons))}: {reasons[0]}"
    return f"the rollout was safe in {runs(total)}"


def _kept_quorum(result: Result) -> bool | None:
    return next(
        (one.kept_quorum for one in figures_in(result) if one.kept_quorum is not None), None
    )


def _why_unknown(result: Result) -> str:
    """Return why a run without harm does not prove a rollout safe; empty if it does."""
    product = product_named(result.product) if result.product else None
    # With Raft, the quorum decides whether the cluster serves requests.
    if product and product.app_gossip and _kept_quorum(result) is None:
        return f"{product.title} also gossips {product.app_gossip}, and that is not simulated"
    if product and product.dskit and figure_of(result, "ring_write_outage_s") is None:
        return f"{product.title} had no ring with a quorum, by which to judge it"
    if result.unsimulated:
        return result.unsimulated[0]
    return "; ".join(f"`{check.name}`: {check.measured}" for check in result.deciding_checks)
