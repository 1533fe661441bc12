"""The result of a run, which `run --json` writes as one JSON object."""

import builtins
import math
from collections.abc import Iterable, Mapping
from functools import cache
from typing import Annotated, Any, get_type_hints

import msgspec
from msgspec.structs import replace

from swimnomad.base.quantiles import counted_quantiles
from swimnomad.base.texts import printable
from swimnomad.base.values import Value
from swimnomad.protocol.cluster_events import RunEvent
from swimnomad.protocol.cluster_views import OutsideReport
from swimnomad.scenario.facts.events import CheckResult, Outcome, Unobserved
from swimnomad.scenario.facts.failures import CloseCall
from swimnomad.scenario.facts.flaps import Flap
from swimnomad.scenario.facts.queues import NOTABLE_DEPTH
from swimnomad.scenario.facts.steps import IneffectiveStep
from swimnomad.scenario.facts.user_errors import AppError
from swimnomad.scenario.results.check_text import check_lines
from swimnomad.scenario.results.field_order import in_order
from swimnomad.scenario.results.flat_names import FlatNames
from swimnomad.scenario.results.measures import Figure, Figures, Quantity, all_figures
from swimnomad.scenario.spec.features import FEATURES, feature_of

SHORTENED_FAULT = "timing"
"""The name of the failure for a fault that a late start has cut to less than half."""
NOT_REACHED = "the run ended before its step ran"
NOT_SET_UP = "the run ended before its first step"
"""The `measured` texts of the checks that a failed step has prevented."""
SPREAD_FIELDS = ("event_spread", "update_spread", "failure_spread")
"""The fields of a result that hold a `Spread`."""
SPREAD_STEPS = 20
"""Number of points on the curve of a `Spread`."""


class Detection(Value, frozen=True):
    """The times from a kill to each surviving peer's failure event.

    Percentiles use the nearest rank, and are null if nothing was detected.
    """

    count: int
    p50_s: float | None
    p90_s: float | None
    p99_s: float | None
    max_s: float | None


class Spread(Value, frozen=True):
    """How fast news spread. A time is null if that many nodes never knew.

    Attributes:
        nodes: The nodes that learned of it, or were still running at the end without it.
        half_s: Seconds until half of them knew.
        all_s: Seconds until all of them knew.
        times_s: Seconds until 5%, 10%, … and 100% of them knew.
    """

    nodes: int
    half_s: float | None
    all_s: float | None
    times_s: tuple[float | None, ...]


class Load(Value, frozen=True):
    """The mean traffic per node per second, over the nodes that ran the whole time.

    `messages` counts UDP packets and TCP connections, and is null if the backend cannot count them.
    On `sim`, `added_bytes` is the part of `bytes` that corrects for the product's message sizes.
    `connections` and `cross_zone_bytes` are the parts that were TCP connections and that went to
    other zones. `cpu` is an estimate in cores, for the products on which it was tested. On `sim`,
    `stream_bytes` is the part for push/pulls and joins, and with `other-rings`, `update_bytes` is
    the part for the heartbeats of all rings.
    """

    nodes: int
    messages: float | None
    bytes: float
    added_bytes: float = 0.0
    connections: float | None = None
    cross_zone_bytes: float | None = None
    cpu: float | None = None
    stream_bytes: float | None = None
    update_bytes: float | None = None


class MtuTraffic(Value, frozen=True):
    """The UDP packets on the links with one MTU. Sizes include the IP and UDP headers.

    Only the exact simulator counts them; elsewhere all fields but the MTU are null.
    """

    mtu_bytes: int
    packets: int | None = None
    largest_packet_bytes: int | None = None
    dropped: int | None = None


class SkippedTime(Value, frozen=True):
    """The idle time that a run has skipped. Traffic in that time is computed.

    `reason` says why nothing was skipped, and is null otherwise. `expected_missed` is a high
    estimate of the suspicions and elections that packet loss would have caused in that time.
    `expected_in_run` is the same for the whole run, if it limited skipping.
    """

    seconds: float
    jumps: int
    reason: str | None
    expected_missed: float = 0.0
    expected_in_run: float | None = None


class LateStep(Value, frozen=True):
    """A step that started `late_s` seconds after its `at`.

    `waited_for` is the earlier step that had not finished; null if there is another `reason`.
    """

    step: str
    at_s: float
    late_s: float
    reason: str
    waited_for: str | None = None


class EventDelivery(Value, frozen=True):
    """What became of the user events with one name.

    Attributes:
        sent: The number of events.
        lost: The deliveries that are missing on the nodes that are running at the end.
        lost_reasons: Those by reason: `too-old`, `restart`, `merged`, `not-arrived` or `unknown`.
        replayed: The deliveries to a node that already had the event; null if that is unknown.
    """

    name: str
    sent: int
    lost: int
    lost_reasons: dict[str, int]
    replayed: int | None


class QueueFigures(Value, frozen=True):
    """One kind of gossip queue. All figures are null if its depth was not read.

    Attributes:
        peak: The most messages that were queued on any node.
        drained_s: Seconds from the start of the last step until the queue was empty on all nodes
            for the rest of the run; null if it was not empty at the end.
        dropped: The messages that were dropped at the queue's limit; null on real agents.
    """

    peak: int | None = None
    drained_s: float | None = None
    dropped: int | None = None


class QueueResults(Value, frozen=True):
    """The queues of memberlist, of Serf (`intents`, `events`) and of any other application."""

    broadcasts: QueueFigures = QueueFigures()
    intents: QueueFigures = QueueFigures()
    events: QueueFigures = QueueFigures()
    updates: QueueFigures = QueueFigures()


class Result(FlatNames, frozen=True):
    """The result of one run of one scenario.

    Attributes:
        cluster_seconds: The length of the run, in simulated or elapsed time.
        nodes: The largest number of nodes. A replaced node counts until it stops.
        journal_sha256: Null on a backend that is not deterministic.
        messages: Messages sent by all nodes; null if unknown, as is `bytes`.
        load: Null unless the scenario has `settle`, or is about traffic on a simulator.
        busy_seconds: How long all CPUs were saturated, delaying real agents; null if simulated.
        close_calls: Refuted suspicions of live members; null if the nodes do not report them.
        closest_call: The close call with the least time left, if any.
        convergence_s: Seconds until membership converged for good, from the last change before
            that: a node's start or stop, a step that adds or removes members, or the start or end
            of a fault. It is 0 if no change disturbed membership, and null if it never converged.
        excused_reports: Failure events about live members that are not false positives, because
            a pause, a crash, a partition or a blocked link can have caused them.
        reserve_s: The least time left at a refutation if each confirmed suspicion had 2n + 1
            confirmations instead of n. Negative if a member would then have been marked failed.
        flaps: The number of `flap_episodes` that are not across a partition.
        warnings: The number of agent warnings by kind; null on the model.
        summary: The `headline`, the `facts` and the `notes`, as sentences.
        failed_members: Members that a running node lists as failed at the end.
        mtu: One entry for each MTU in the `network` section.
        skipped: Null without `skip-idle`, unless the run skipped a long wait at its end.
        settings: Every setting that differs from the product's default, under the product's name
            for it; null without a product.
        app_errors: The exceptions in the user's code that fail the run, in order.
        headline: One sentence with the worst thing that happened.
        facts: Further findings, by label.
        notes: Sentences on what was run and assumed.
        has_membership: False if the nodes ran the user's code, and had no member lists.
        event_spread: The deliveries of user events, each timed from the sending of its own event;
            null without any.
        failure_spread: The first crash, from its first failure event; null without one.
        outside: The real members of a simulated cluster; null unless its gossip ports are open.
        late_steps: The steps that started after their `at`.
        unobserved: The periods in which running agents could not be observed.
        product: The product whose settings the nodes had, such as `consul`; null without one.
        profile: The nodes' timing profile; null if they ran the user's own protocol, or none.
        user_events: One entry for each name of a user event.
        dropped_messages: The incoming messages that nodes discarded, by reason; null unless the
            nodes were simulated one by one.
        unknown: Whether a check is unknown, and none has failed. The run has then not passed.
        leave_failure_events: The number of times that a peer took a graceful leave for a crash.
        all_down_s: The total time in which no node was running; null if there was no such time.
        ineffective_steps: The steps that had no effect, at least in one round or on one node.
        unsimulated: What was not simulated and could have changed the outcome, apart from traffic.
        backing: The note on the real program that backs the result; null unless a product was
            simulated.
        ends_in_fault: Whether a fault that hinders live nodes was still in effect at the end.
    """

    scenario: str
    backend: str
    seed: int
    passed: bool
    checks: tuple[CheckResult, ...]
    wall_seconds: float
    cluster_seconds: float
    nodes: int
    journal_sha256: str | None
    detection: Detection
    false_positives: Annotated[
        int,
        Figure(
            "false positives",
            Quantity.COUNT,
            "failure events about live nodes that were not paused, partitioned or just restarted",
        ),
    ]
    messages: int | None
    bytes: int | None
    load: Load | None = None
    busy_seconds: float | None = None
    close_calls: Annotated[
        int | None,
        Figure("close calls", Quantity.COUNT, "suspicions of live nodes that were refuted in time"),
    ] = None
    closest_call: CloseCall | None = None
    convergence_s: float | None = None
    excused_reports: int = 0
    reserve_s: float | None = None
    flaps: Annotated[
        int,
        Figure(
            "flaps",
            Quantity.COUNT,
            "episodes in which at least one peer marked a live node failed, except across a"
            " partition",
        ),
    ] = 0
    flap_episodes: tuple[Flap, ...] = ()
    warnings: dict[str, int] | None = None
    summary: tuple[str, ...] = ()
    failed_members: Annotated[
        int | None,
        Figure(
            "failed members at the end",
            Quantity.COUNT,
            "members that are listed as failed at the end",
            heading="failed members",
        ),
    ] = None
    mtu: tuple[MtuTraffic, ...] = ()
    skipped: SkippedTime | None = None
    settings: dict[str, str] | None = None
    app_errors: tuple[AppError, ...] = ()
    headline: str = ""
    facts: dict[str, str] | None = None
    notes: tuple[str, ...] = ()
    has_membership: bool = True
    event_spread: Spread | None = None
    failure_spread: Spread | None = None
    outside: OutsideReport | None = None
    late_steps: tuple[LateStep, ...] = ()
    unobserved: tuple[Unobserved, ...] = ()
    product: str | None = None
    profile: str | None = None
    user_events: tuple[EventDelivery, ...] = ()
    events_lost: Annotated[
        int | None,
        Figure("lost events", Quantity.COUNT, "deliveries of user events that did not happen"),
    ] = None
    events_replayed: Annotated[
        int | None,
        Figure("replayed events", Quantity.COUNT, "deliveries of a user event that a node had"),
    ] = None
    tag_spread_s: Annotated[
        float | None,
        Figure("tag spread", Quantity.PERIOD, "the longest time until all peers had new tags"),
    ] = None
    queues: QueueResults = QueueResults()
    queue_peak: Annotated[
        int | None,
        Figure(
            "deepest queue",
            Quantity.PEAK,
            "the most messages in any gossip queue of a node",
            shown_from=NOTABLE_DEPTH,
        ),
    ] = None
    dropped_messages: dict[str, int] | None = None
    unknown: bool = False
    leave_failure_events: int = 0
    leaves_taken_for_crashes: Annotated[
        float | None,
        Figure(
            "leaves taken for crashes",
            Quantity.PEERS,
            "the fraction of peers that marked a node failed when they noticed its graceful leave",
        ),
    ] = None
    queue_growth: Annotated[
        float | None,
        Figure(
            "backlog growth",
            Quantity.RATE,
            "the messages per second by which a queue kept growing under its load",
        ),
    ] = None
    all_down_s: Annotated[
        float | None,
        Figure(
            "all nodes down", Quantity.TOTAL, "the time in which every node was stopped or paused"
        ),
    ] = None
    ineffective_steps: tuple[IneffectiveStep, ...] = ()
    unsimulated: tuple[str, ...] = ()
    backing: str | None = None
    ends_in_fault: bool = False
    _of_features: tuple[Figures, ...] = ()
    """The fields of the features, where they differ from their defaults. See `flat_fields`."""

    def of[Fields: Figures](self, kind: type[Fields]) -> Fields:
        """Return the fields that one feature adds. They can also be read as attributes."""
        return next((one for one in self._of_features if isinstance(one, kind)), None) or kind()

    @property
    def outcome(self) -> Outcome:
        """The worst outcome of the checks: a failure comes before an unknown."""
        return "passed" if self.passed else "unknown" if self.unknown else "failed"

    @property
    def deciding_checks(self) -> tuple[CheckResult, ...]:
        """The failed checks of a failed run, or the unknown checks of an unknown one."""
        unpassed = (check for check in self.checks if not check.passed)
        return tuple(check for check in unpassed if check.outcome == self.outcome)

    def with_checks(self, *added: CheckResult) -> Result:
        """Return the result with further checks, and with the outcome that follows from all."""
        checks = (*self.checks, *added)
        outcomes = {check.outcome for check in checks} - {"passed"}
        return replace(self, checks=checks, passed=not outcomes, unknown=outcomes == {"unknown"})

    def to_json(self) -> builtins.bytes:
        """Encode the result as one JSON object, which also has the fields of the features."""
        return msgspec.json.encode(flat_fields(self))

    def assert_passed(self) -> None:
        """Do nothing if the run has passed. Use this in a test, instead of `assert result.passed`.

        Raises:
            AssertionError: If it has not. The message lists the failed and the unknown checks.
        """
        __tracebackhide__ = True  # pytest then points at the caller.
        if not self.passed:
            failed = (check for check in self.checks if not check.passed)
            status = "is unknown" if self.unknown else "failed"
            lines = [f"{self.scenario} {status} on {self.backend} with seed {self.seed}"]
            lines += (line for check in failed for line in check_lines(check))
            raise AssertionError("\n".join(map(printable, lines)))


def figure_of(result: Result, field: str) -> float | None:
    """Return a number or a flag of a feature; None if there is no such feature or value."""
    value: float | None = getattr(result, field, None)
    return value


def figures_in(result: Result) -> tuple[Figures, ...]:
    """Return the fields of those features that have anything to say about a run."""
    return result._of_features


def with_figures(result: Result, *changed: Figures) -> Result:
    """Return a result with other values for the fields of some features."""
    by_kind = {type(one): one for one in (*result._of_features, *changed)}
    kept = (one for kind, one in by_kind.items() if one != kind())
    return replace(result, _of_features=tuple(sorted(kept, key=_feature_order)))


def _feature_order(figures: Figures) -> int:
    return FEATURES.index(feature_of(type(figures)))


def flat_fields(result: Result) -> dict[str, Any]:
    """Return all fields of a result by name, as plain data. JSON and records have this form."""
    fields: dict[str, Any] = msgspec.to_builtins(result)
    del fields["_of_features"]
    for kind in all_figures():
        fields |= msgspec.to_builtins(result.of(kind))
    return in_order(fields)


def result_of(fields: Mapping[str, object]) -> Result:
    """Return the result that has these `flat_fields`. Unknown ones are ignored.

    Raises:
        msgspec.ValidationError: If one is missing or invalid.
    """
    figures = (msgspec.convert(fields, kind) for kind in all_figures())
    return with_figures(msgspec.convert(fields, Result), *figures)


@cache
def declared_figures() -> Mapping[str, Figure]:
    """Return the figures of a result, by field."""
    figures = {
        field: declaration
        for kind in (Result, *all_figures())
        for field, hint in get_type_hints(kind, include_extras=True).items()
        for declaration in getattr(hint, "__metadata__", ())
    }
    return in_order(figures)


def detection_of(counts: Mapping[float, int]) -> Detection:
    """Return the count and percentiles of detection times, given how often each occurred."""
    if not counts:
        return Detection(0, None, None, None, None)
    times = counted_quantiles(counts, 0.5, 0.9, 0.99, 1.0)
    return Detection(sum(counts.values()), *(round(time, 6) for time in times))


def spread_of(times: Iterable[float], nodes: int, start: float | None = None) -> Spread | None:
    """Summarize when some of `nodes` learned the news. `start` defaults to the first such time."""
    ordered = sorted(times)
    if not ordered:
        return None
    origin = ordered[0] if start is None else start
    counts = (math.ceil(nodes * step / SPREAD_STEPS) for step in range(1, SPREAD_STEPS + 1))
    curve = tuple(
        round(ordered[count - 1] - origin, 6) if count <= len(ordered) else None for count in counts
    )
    return Spread(nodes, curve[SPREAD_STEPS // 2 - 1], curve[-1], curve)


class RunEnded(RunEvent, frozen=True):
    """The run finished with a result."""

    time: float
    result: Result
