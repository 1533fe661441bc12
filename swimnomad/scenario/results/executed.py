"""The inputs of a summary, and its sentence on what was run."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import NamedTuple

from swimnomad.base.prose import (
    NAMES_SHOWN_MAX,
    all_of,
    listed,
    natural_order,
    plural,
    some_names,
    times,
)
from swimnomad.scenario.runtime.facts import Facts
from swimnomad.scenario.runtime.fault_log import Fault
from swimnomad.scenario.runtime.kinds import Scenario, StepKind, word_of
from swimnomad.scenario.runtime.result import CheckResult, Result
from swimnomad.scenario.spec.cluster import NetworkSpec, ScenarioCluster, size_of
from swimnomad.scenario.spec.units import show_seconds, write_share

Clauses = Iterator[tuple[str, str]]
"""Clauses of a summary: each one's key in `summary.CLAUSES`, and its text."""

PHRASES_MAX = 5
ENDINGS = ("heal", "resume")
"""Steps that are described by the duration of the fault that they end."""
_PAST_TENSE = {
    "drop": "dropped",
    "stop": "stopped",
    "send": "sent",
    "run": "ran",
    "hold": "held",
    "make": "made",
    "freeze": "froze",
}
_WHO = "\0"


class ExecutedStep(NamedTuple):
    """One execution of a step."""

    args: StepKind
    time: float
    nodes: tuple[str, ...]
    fault: Fault | None
    """The first fault that the step injected."""

    @property
    def word(self) -> str:
        """The step's keyword in scenario files."""
        return word_of(type(self.args))


class ObservedRun(NamedTuple):
    """Everything that a summary is written from.

    On the model, `facts` holds no member lists, and the clauses that need them are left out.
    """

    scenario: Scenario
    result: Result
    facts: Facts
    steps: Sequence[ExecutedStep]
    now: float
    converged_since: float | None
    is_over: bool
    """False while the run continues, as in the lab."""
    has_failed_step: bool
    leaderless_causes: Mapping[str, str]
    """Why a region has no leader, for those where that is known."""

    def checks(self, name: str) -> list[CheckResult]:
        """Return the results of the checks with this name."""
        return [check for check in self.result.checks if check.name == name]

    def has_passed(self, name: str) -> bool:
        """Return whether there are checks with this name, and all of them passed."""
        return {check.passed for check in self.checks(name)} == {True}

    def describe(self, nodes: Collection[str]) -> str:
        """Describe some of the run's nodes."""
        return describe_nodes(nodes, self.scenario, self.result.nodes)

    def shown_steps(self) -> list[ExecutedStep]:
        """Return the steps, excluding user events that only serve as markers for checks."""
        checks = [expectation.word for expectation in self.scenario.expect]
        has_events = not checks or "event-delivered" in checks
        return [step for step in self.steps if has_events or step.word != "event"]


def describe_steps(run: ObservedRun) -> str:
    """Return a sentence on the cluster, and the steps executed so far."""
    cluster, network = run.scenario.cluster, _network(run.scenario.network)
    ran = f"Ran {_product(cluster, run.result)}{_size(cluster)}{network}"
    phrases = list(_phrases(run))
    if not phrases:
        return f"{ran} for {show_seconds(run.now)}{'' if network else ' without faults'}."
    if len(phrases) > PHRASES_MAX:
        more = plural(len(phrases) - PHRASES_MAX + 1, "more kind")
        phrases[PHRASES_MAX - 1 :] = [f"ran {more} of step"]
    return f"{ran}; {listed(phrases)}."


def describe_nodes(nodes: Collection[str], scenario: Scenario, total: int) -> str:
    """Describe a subset of `total` nodes by zone or region if possible, otherwise by name."""
    cluster = scenario.cluster
    if len(nodes) == total > 1 and cluster.client_places.keys().isdisjoint(nodes):
        return all_of(total, "node")
    if len(nodes) > 1 and (cluster.zones or cluster.regions):
        places: Mapping[str, str] = cluster.all_places
        (place, count), *others = Counter(map(places.get, nodes)).items()
        if not others and count == sum(one == place for one in places.values()):
            return f"{'zone' if cluster.zones else 'region'} {place}"
    text = some_names(sorted(nodes, key=natural_order))
    are_clients = cluster.client_places.keys() >= set(nodes)
    return plural(len(nodes), "client") if are_clients and len(nodes) > NAMES_SHOWN_MAX else text


def _phrases(run: ObservedRun) -> Iterator[str]:
    """Yield one phrase for each group of steps that differ only in their nodes."""
    groups: dict[str, list[ExecutedStep]] = {}
    for step in run.shown_steps():
        if step.word not in ENDINGS:
            groups.setdefault(step.args.text(_WHO), []).append(step)
    previous: Collection[str] = ()
    for text, group in groups.items():
        nodes = dict.fromkeys(name for step in group for name in step.nodes).keys()
        verb, _, rest = text.partition(" ")
        phrase = f"{_PAST_TENSE.get(verb) or verb.removesuffix('e') + 'ed'} {rest}"
        if nodes == previous and group[0].word in ("restart", "force-leave"):
            yield phrase.replace(_WHO, "it" if len(nodes) == 1 else "them")
        else:
            who, count = _targets(group, run.describe(nodes))
            if f"{_WHO} with " in phrase:  # Keep "in turn" next to the nodes.
                who, count = who + count, ""
            yield phrase.replace(_WHO, who) + _duration(group, run.now) + count
        previous = nodes


def _duration(group: Sequence[ExecutedStep], now: float) -> str:
    args = group[0].args
    if args.ENDED_BY not in ENDINGS:
        lengths = [step.args.length for step in group]
        return _lasting(lengths) if all(lengths) else ""
    faults = [step.fault for step in group if step.fault is not None]
    # Jumps of a clock, for example, have no duration.
    lengths = [fault.end - fault.start for fault in faults if fault.start < fault.end <= now]
    if not lengths or (group[0].word == "skew" and not args.length):
        return ""
    if any(fault.end > now for fault in faults):
        lengths.append(max(now - fault.start for fault in faults if fault.end > now))
    return _lasting(lengths)


def _lasting(lengths: Sequence[float]) -> str:
    shortest, longest = show_seconds(min(lengths)), show_seconds(max(lengths))
    return f" for {longest}" if shortest == longest else f" for up to {longest}"


def _targets(group: Sequence[ExecutedStep], names: str) -> tuple[str, str]:
    """Return the nodes that each step of a group hit, and a suffix that says how often.

    `names` describes the nodes of all steps together, which were not necessarily hit at once.
    """
    hits = [frozenset(step.nodes) for step in group]
    count, sizes = times(len(group)), [len(hit) for hit in hits]
    if len(set(hits)) == 1:
        return names, f" ({count})" if len(group) > 1 else ""
    if all(getattr(step.args, "target", None) == ("leader",) for step in group):
        return "the leader", f" ({count})"
    if sum(sizes) == len(frozenset().union(*hits)):
        return names, " in turn" if group[0].time < group[-1].time else ""
    size = "one node" if max(sizes) == 1 else plural(max(sizes), "node")
    return size if min(sizes) == max(sizes) else f"up to {size}", f" ({count}, across {names})"


def _size(cluster: ScenarioCluster) -> str:
    if not cluster.has_clients and not cluster.clients:
        return plural(sum(cluster.sizes.values()), "node")
    servers = len(cluster.server_names)
    clients = sum(cluster.sizes.values()) + size_of(cluster.clients) - servers
    return f"{plural(servers, 'server')} and {plural(clients, 'client')}"


def _product(cluster: ScenarioCluster, result: Result) -> str:
    if result.settings is None:
        return ""
    changed = (f"{name} = {value}" for name, value in result.settings.items())
    settings = ", ".join(changed) or "default settings"
    title = f"{cluster.definition.title} {cluster.version}".strip()
    return f"{title} ({settings}) on "


def _network(network: NetworkSpec) -> str:
    troubles = []
    if worst := max((link.loss for link in network.links), default=0.0):
        troubles.append(f"up to {write_share(max(worst, network.loss))} packet loss")
    elif network.loss:
        troubles.append(f"{write_share(network.loss)} packet loss")
    if network.stalls:
        troubles.append("random network stalls")
    return f" with {listed(troubles)}" if troubles else ""
