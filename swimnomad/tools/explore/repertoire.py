"""Decides which faults apply to a cluster, from its definition and from a run without faults."""

from collections.abc import Collection

from swimnomad.base.suggestions import choices
from swimnomad.base.values import Value
from swimnomad.errors import UsageError
from swimnomad.features.apps.checks import FinishedCheck, with_test_check
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.steps import STEPS
from swimnomad.scenario.steps.base.check import Expectation
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import STEP_TIMEOUT

EMPTY_DATA, NEW_ADDRESS = "empty-data", "new-address"
"""The variants of `restart` that count as faults of their own."""
PROCESS_FAULTS = ("kill", "restart", "pause", "leave", "starve", "skew")
LINK_FAULTS = ("partition", "loss", "latency", "block")
UDP_FAULTS = ("duplicate", "reorder")
GROWTH_FAULTS = ("start", EMPTY_DATA, NEW_ADDRESS)
"""What a membership protocol must handle, but a service need not."""
MEMBER_FAULTS = ("force-leave", "prune", "tags", "event")
DECODER_FAULTS = ("corrupt", "flood")
"""Not for the user's code, because a real kernel drops a corrupt packet by its checksum."""
RAFT_FAULTS = ("disk", "write", "announce", "copy")
RESTARTS = ("empty-log", "older-data", "other-address", "upgrade")
OPERATIONS = ("replace", "force-leave", "prune", "transfer-leadership", "remove-peer")
RECOVERY_FAULTS = (
    *(*PROCESS_FAULTS, *LINK_FAULTS, *UDP_FAULTS, *GROWTH_FAULTS),
    *(*RESTARTS, *OPERATIONS, "disk", "announce", "copy"),
)
"""The faults for a scenario that `requires_recovery`."""
MISTAKES = ("older-data", "copy")
"""What an operator must not do, because no server can always notice it."""


class Baseline(Value, frozen=True):
    """What the user's code did without random faults.

    Attributes:
        start: The time at which the scenario's own steps were done.
        tests_end: The time at which the last test had finished; None if none did.
        sends: The time and the node of some of the messages after `start`.
    """

    has_membership: bool = True
    sends_udp: bool = True
    start: float = 0.0
    tests_end: float | None = None
    sends: tuple[tuple[float, str], ...] = ()


class Repertoire(Value, frozen=True):
    """The faults of a search.

    Attributes:
        faults: The names of the faults that it injects.
        left_out: Those that it could inject on request.
        is_service: Whether every fault ends by itself, rather than testing membership.
        tests: The `finished` checks.
    """

    faults: tuple[str, ...]
    left_out: tuple[str, ...]
    is_service: bool
    tests: tuple[Expectation, ...]
    baseline: Baseline


def repertoire_of(
    base: Scenario,
    baseline: Baseline | None = None,
    include: Collection[str] = (),
    exclude: Collection[str] = (),
) -> Repertoire:
    """Return the faults that apply to a scenario, with the user's changes.

    Raises:
        UsageError: If a name is not that of a fault which the cluster can take, or none remains.
    """
    cluster, tests, baseline = base.cluster, finished_checks(base), baseline or Baseline()
    is_service = bool(tests) or not baseline.has_membership
    possible = _possible(cluster, is_service=is_service)
    if requires_recovery(base):
        if len(cluster.sizes) > 1 or cluster.labels or len(cluster.node_regions) < 2:
            raise UsageError(
                "a search with `recover` needs one region of at least two servers, without labels"
            )
        possible = list(RECOVERY_FAULTS)
    for name in (*include, *exclude):
        if name not in possible:
            known = choices(name, possible)
            raise UsageError(f"{name!r} is not a fault of this cluster; expected one of {known}")
    unusual = set() if baseline.sends_udp or not is_service else set(UDP_FAULTS)
    if requires_recovery(base):
        unusual.update(MISTAKES)
    elif is_service:
        unusual.update(GROWTH_FAULTS)
    elif cluster.runs_own_code and not _has_interchangeable_nodes(cluster):
        unusual.add("start")  # A new node would have no role.
    left_out = [one for one in possible if one in exclude or one in unusual - set(include)]
    faults = tuple(one for one in possible if one not in left_out)
    if not set(faults) - {EMPTY_DATA, NEW_ADDRESS}:
        raise UsageError("every fault is excluded")
    return Repertoire(faults, tuple(left_out), is_service, tests, baseline)


def requires_recovery(scenario: Scenario) -> bool:
    """Return whether a scenario ends with a `recover` step."""
    return any(step.args.RECOVERS_CLUSTER for step in scenario.steps[-1:])


def finished_checks(base: Scenario) -> tuple[Expectation, ...]:
    """Return a scenario's checks on test programs, timed from the end of the last fault."""
    return tuple(
        Expectation(one.args, within=one.within or STEP_TIMEOUT)
        for one in with_test_check(base).expect
        if isinstance(one.args, FinishedCheck)
    )


def own_invariants(base: Scenario) -> tuple[Expectation, ...]:
    """Return the user's own checks that must pass at all times, whatever the steps."""
    return tuple(one for one in base.expect if one.args.code and one.always and not one.of)


def _possible(cluster: ScenarioCluster, *, is_service: bool) -> list[str]:
    names = [*PROCESS_FAULTS, *LINK_FAULTS, *UDP_FAULTS, *GROWTH_FAULTS]
    if cluster.runs_commands and not cluster.main_program.command:
        names.remove("start")  # A new node would have no program.
    if not (is_service or cluster.has_own_protocol):
        has_serf = cluster.definition.serf
        names += [name for name in MEMBER_FAULTS if has_serf or not STEPS[name].NEEDS_SERF]
    if not cluster.runs_own_code:
        names += [*DECODER_FAULTS, *(RAFT_FAULTS if cluster.raft else ())]
    return names


def _has_interchangeable_nodes(cluster: ScenarioCluster) -> bool:
    groups = (cluster.zones or cluster.by_region).values()
    return not cluster.kind and all(isinstance(nodes, int) for nodes in groups)
