"""The conditions of a healthy cluster. Each module defines one, which needs no registration."""

from importlib import import_module
from pkgutil import iter_modules

from swimnomad.tools.diagnose.state.invariants.invariant import Invariant, Result, Violation
from swimnomad.tools.diagnose.state.model.cluster import Cluster

_MODULES = [import_module(f"{__name__}.{module.name}") for module in iter_modules(__path__)]
_ITEMS = [item for module in _MODULES for item in vars(module).values()]
INVARIANTS = sorted(
    (item for item in _ITEMS if isinstance(item, Invariant)), key=lambda item: item.order
)


def check(cluster: Cluster) -> dict[Invariant, list[Result]]:
    """Return the results of each invariant that applies to a cluster's product."""
    relevant = (invariant for invariant in INVARIANTS if invariant.applies_to(cluster.product))
    return {invariant: list(invariant.check(cluster)) for invariant in relevant}


def violations_of(cluster: Cluster) -> list[Violation]:
    """Return all violations, those that can explain others first."""
    results = (result for results in check(cluster).values() for result in results)
    violations = [result for result in results if isinstance(result, Violation)]
    return sorted(violations, key=lambda violation: violation.rank)
