"""Decides how long to watch a cluster, and takes its readings through the steps of a diagnosis."""

from collections.abc import Iterable, Iterator, Sequence
from itertools import chain, starmap

import trio  # noqa: TID251 - real agents run in real time
from msgspec.structs import replace

from swimnomad.clusters.state.reader import StateReader, open_reader, require_answer
from swimnomad.clusters.state.saved import ClusterState
from swimnomad.products.catalog import BY_NAME, product_named
from swimnomad.products.state.views import Reading
from swimnomad.tools.diagnose.findings import Finding
from swimnomad.tools.diagnose.state import overview
from swimnomad.tools.diagnose.state.commands import Shell
from swimnomad.tools.diagnose.state.invariants import check, violations_of
from swimnomad.tools.diagnose.state.invariants.invariant import (
    Invariant,
    Rank,
    Result,
    Unchecked,
    Violation,
    blind_spots_in,
    missing_in,
)
from swimnomad.tools.diagnose.state.invariants.voters import STALL_TIME, Lagging, Stalled
from swimnomad.tools.diagnose.state.kubernetes.combined import with_objects
from swimnomad.tools.diagnose.state.kubernetes.commands import Kubectl
from swimnomad.tools.diagnose.state.model.cluster import Cluster
from swimnomad.tools.diagnose.state.model.folding import clusters_in
from swimnomad.tools.diagnose.state.planning.search import plans_for
from swimnomad.tools.diagnose.state.problems import Problem, problems_in
from swimnomad.tools.diagnose.state.rendering import finding_of
from swimnomad.tools.diagnose.state.result import Assessment, InvariantResult
from swimnomad.tools.diagnose.state.tolerance import failure_tolerance
from swimnomad.tools.diagnose.state.wording import dated

WATCH_TIME = 8.0
"""Seconds from the first to the last reading of a cluster that does not look healthy."""
PLANNED_MAX = 10
"""The number of problems per cluster that get repairs. The terminal shows no more."""


def read_state(urls: Sequence[str], product: str | None, *, trusts_members: bool) -> ClusterState:
    """Watch the cluster at the user's addresses. Raises as `open_reader`."""

    async def main() -> ClusterState:
        named = None if product is None else product_named(product)
        state = await watch_state(await open_reader(urls, named, trusts_members=trusts_members))
        require_answer(state.readings[0])
        return state

    return trio.run(main)


async def watch_state(reader: StateReader) -> ClusterState:
    """Read a cluster until it looks healthy twice in a row, or its trouble has lasted."""
    are_quiet: list[bool] = []

    def is_enough(readings: Sequence[Reading]) -> bool:
        by_invariant = _results_of(clusters_in(reader.product, readings))
        results = [result for results in by_invariant.values() for result in results]
        are_quiet.append(not any(map(_is_worth_watching, results)))
        is_unreachable = not any(view.has_answered for view in readings[-1].views)
        is_stalled = any(isinstance(result, Stalled) for result in results)
        has_lasted = readings[-1].time - readings[0].time >= (
            STALL_TIME if is_stalled else WATCH_TIME
        )
        return are_quiet[-2:] == [True, True] or has_lasted or is_unreachable

    return ClusterState(reader.product.name, tuple(await reader.watch(is_enough)))


def _is_worth_watching(result: Result) -> bool:
    return isinstance(result, Violation) or (isinstance(result, Unchecked) and result.may_resolve)


def assess(state: ClusterState) -> Assessment:
    """Check the invariants on the readings of a cluster, and plan its repair."""
    product = BY_NAME[state.product]
    clusters = clusters_in(product, state.readings, state.kubernetes)
    earlier = list(_first_violations(state))
    problems = [problem for cluster in clusters for problem in problems_in(violations_of(cluster))]
    lasting = [problem for problem in problems if _has_lasted(problem, earlier)]
    lasting.sort(key=lambda problem: not problem.is_outage)
    results = _results_of(clusters)
    assessment = Assessment(
        state,
        findings=tuple(_finding(problem, problems, clusters) for problem in lasting),
        clusters=tuple(chain.from_iterable(map(overview.summaries_of, clusters))),
        overview=tuple(filter(None, map(overview.overview_of, clusters))),
        unread=tuple(overview.unread_in(clusters)),
        doubts=tuple(_doubts(problems, earlier)),
        notes=tuple(overview.notes_on(clusters)),
        invariants=tuple(starmap(_outcome, results.items())),
        blind_spots=blind_spots_in(chain(*results.values())),
        outage=_outage_in(lasting),
        spares_servers=state.kubernetes is None and _spares_servers(clusters, problems),
        access_hint=overview.access_hint(clusters),
    )
    if state.kubernetes is None:
        return assessment
    # No pod may have an address yet, and then there is no reading to build a model from.
    cluster = clusters[0] if clusters else Cluster(product, {}, objects=state.kubernetes)
    return with_objects(assessment, cluster, state.kubernetes)


def _first_violations(state: ClusterState) -> Iterator[Violation]:
    """Yield the violations that the cluster had at the first reading.

    `Lagging` is taken from the second reading, because it needs two readings to show.
    """
    for count in (1, 2):
        for cluster in clusters_in(
            BY_NAME[state.product], state.readings[:count], state.kubernetes
        ):
            for violation in violations_of(cluster):
                if count == (2 if isinstance(violation, Lagging) else 1):
                    yield violation


def _spares_servers(clusters: Sequence[Cluster], problems: Sequence[Problem]) -> bool:
    """Return whether all servers were read, and all problems are those of clients."""
    scopes = [violation.scope for problem in problems for violation in problem.violations]
    are_clients = all(scope and not any(node.is_server for node in scope) for scope in scopes)
    are_read = all(failure_tolerance(cluster) is not None for cluster in clusters)
    return bool(scopes) and are_clients and are_read


def _results_of(clusters: Iterable[Cluster]) -> dict[Invariant, list[Result]]:
    results: dict[Invariant, list[Result]] = {}
    for cluster in clusters:
        for invariant, own in check(cluster).items():
            results.setdefault(invariant, []).extend(own)
    return results


def _outage_in(problems: Iterable[Problem]) -> str:
    violations = (violation for problem in problems for violation in problem.violations)
    return next((violation.summary() for violation in violations if violation.is_outage), "")


def _outcome(invariant: Invariant, results: Sequence[Result]) -> InvariantResult:
    violations = tuple(result.summary() for result in results if isinstance(result, Violation))
    missing = missing_in(results)
    if violations:
        return InvariantResult(invariant.name, invariant.claim, "violated", violations, missing)
    if missing:
        return InvariantResult(invariant.name, invariant.claim, "unchecked", (), missing)
    return InvariantResult(invariant.name, invariant.claim, "passed")


def _is_same(one: Violation, other: Violation) -> bool:
    """Return whether two violations from different readings are about the same trouble.

    The type of the violation may differ between readings, for example if a member flaps.
    """
    if one.cluster.pool != other.cluster.pool:
        return False
    if one.rank <= Rank.QUORUM or not one.scope:
        return one.rank is other.rank
    # Compare the process state too: a node that was down and is now joining has only restarted.
    nodes = {(node.name, node.host, node.process) for node in one.scope}
    return any((node.name, node.host, node.process) in nodes for node in other.scope)


def _has_lasted(problem: Problem, earlier: Sequence[Violation]) -> bool:
    primary = problem.primary
    return primary.spans_readings or any(_is_same(primary, other) for other in earlier)


def _doubts(problems: Sequence[Problem], earlier: Sequence[Violation]) -> Iterator[str]:
    """Yield a sentence for each problem that appears in only the first or only the last reading.

    Such a problem may have existed all the time, if the nodes that show it did not always respond.
    """
    for problem in problems:
        if not _has_lasted(problem, earlier):
            yield (
                f"Seen in the last reading, but not in the first: {problem.primary.summary()} Run"
                " this command again."
            )
    current = [violation for problem in problems for violation in problem.violations]
    unseen = [one for one in earlier if not any(_is_same(one, other) for other in current)]
    for problem in problems_in(sorted(unseen, key=lambda violation: violation.rank)):
        if problem.primary.rank is not Rank.OPINION:
            yield (
                f"Seen in the first reading, but not in the last: {problem.primary.summary()} Run"
                " this command again."
            )


def _finding(problem: Problem, problems: Sequence[Problem], clusters: Sequence[Cluster]) -> Finding:
    cluster = problem.primary.cluster
    neighbours = [other for other in problems if other.primary.cluster is cluster]
    is_planned = not problem.primary.may_pass and problem in neighbours[:PLANNED_MAX]
    plans = plans_for(problem, neighbours) if is_planned and problem.primary.is_modelled else []
    found = finding_of(problem, plans, Kubectl if cluster.objects else Shell)
    if len(clusters) > 1 and cluster.pool:
        found = replace(found, summary=f"{cluster.pool}: {found.summary}")
    return dated(found, cluster.time - cluster.duration, cluster.time)
