"""Keeps the user's code from carrying state from one run into the next."""

from collections.abc import Callable

from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.features import variant_of


class Isolation:
    """Runs a cluster in this process. A feature whose nodes leave state behind replaces this."""

    def run[T](self, cluster: ScenarioCluster, work: Callable[[], T], *, preloads: bool) -> T:
        """Return the result of `work`; see `isolated`."""
        return work()


def isolated[T](cluster: ScenarioCluster, work: Callable[[], T], *, preloads: bool = False) -> T:
    """Return the result of a function that runs a cluster. That result must be picklable.

    With `preloads`, the packages that the run has needed stay imported, for later runs.
    """
    return variant_of(Isolation, "running", cluster.features)().run(
        cluster, work, preloads=preloads
    )
