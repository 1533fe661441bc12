"""The inputs of a summary, and its sentence on what was run."""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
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
from swimnomad.products.program import OWN_AGENT
from swimnomad.scenario.expect.messages import EventDeliveredCheck
from swimnomad.scenario.facts.events import CheckResult
from swimnomad.scenario.facts.facts import Facts
from swimnomad.scenario.facts.faults import Fault
from swimnomad.scenario.facts.topic import Aspect
from swimnomad.scenario.results.result import Result
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.network import NetworkSpec
from swimnomad.scenario.spec.placement import size_of
from swimnomad.scenario.spec.settings import changed_settings
from swimnomad.scenario.spec.units import show_seconds, write_share
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import StepKind
from swimnomad.scenario.steps.boots import RestartStep
from swimnomad.scenario.steps.links import HealStep
from swimnomad.scenario.steps.nodes import ForceLeaveStep, ResumeStep
lazy from swimnomad.products.catalog import product_named

PHRASES_MAX = 5
ENDINGS = (HealStep, ResumeStep)
"""Steps that are described by the duration of the fault that they end."""
FOLLOW_UPS = (RestartStep, ForceLeaveStep)
"""Steps that refer to the nodes of the previous step by a pronoun. Subclasses do not."""
_PAST_TENSE = {
    "drop": "dropped",
    "stop": "stopped",
    "send": "sent",
    "run": "ran",
    "hold": "held",
    "make": "made",
    "freeze": "froze",
    "transfer": "transferred",
    "undo": "undid",
}
_WHO = "\0"
"""Placeholder for the nodes in the text of a step."""


class ExecutedStep(NamedTuple):
    """One execution of a step."""

    args: StepKind
    time: float
    nodes: tuple[str, ...]
    fault: Fault | None
    """The first fault that the step injected."""
    title: str
    """The name by which the facts know the step, such as `2 (churn)`."""

    def time_in_effect(self, now: float) -> float:
        """Return how much of its `for` has passed, unless another step ended its fault sooner."""
        end = min(now, self.fault.end) if self.fault else now
        return min(self.args.length, end - self.time)


class ObservedRun(NamedTuple):
    """Everything that a summary is written from."""

    scenario: Scenario
    result: Result
    facts: Facts
    steps: Sequence[ExecutedStep]
    now: float
    is_over: bool
    """False while the run continues, as in the lab."""
    has_failed_step: bool

    def checks(self, word: str) -> list[CheckResult]:
        """Return the results of the checks with this name."""
        return [check for check in self.result.checks if check.name == word]

    def has_passed(self, word: str) -> bool:
        """Return whether there are checks with this name, and all of them passed."""
        checks = self.checks(word)
        return bool(checks) and all(check.passed for check in checks)

    def if_sampled(self, aspect: Aspect, text: str) -> str:
        """Return a text that limits a claim to the samples; empty if every change was seen."""
        return text if aspect in self.facts.samples.aspects else ""

    def describe(self, nodes: Collection[str], *, as_subject: bool = False) -> str:
        """Describe some of the run's nodes. The subject of a sentence has their number."""
        return describe_nodes(nodes, self.scenario, self.facts.nodes.count, as_subject=as_subject)

    def shown_steps(self) -> list[ExecutedStep]:
        """Return the steps, excluding user events that only serve as markers for checks."""
        checks = [expectation.args for expectation in self.scenario.expect]
        if not checks or any(isinstance(check, EventDeliveredCheck) for check in checks):
            return list(self.steps)
        return [step for step in self.steps if step.args.SENDS != "event"]


def describe_steps(run: ObservedRun) -> str:
    """Return a sentence on the cluster, and the steps executed so far."""
    cluster, network = run.scenario.cluster, _network(run.scenario.network)
    nodes = _product(cluster, run.result) + _size(cluster) + _profile(cluster, run.result)
    ran = f"Ran {nodes}{network}"
    phrases = list(_phrases(run))
    if not phrases and run.scenario.attached and run.facts.faults.all and not network:
        return f"{ran} for {show_seconds(run.now)} with external faults."
    if not phrases:
        return f"{ran} for {show_seconds(run.now)}{'' if network else ' without faults'}."
    if len(phrases) > PHRASES_MAX:
        shown = phrases[: PHRASES_MAX - 1]
        phrases = [*shown, f"ran {plural(len(phrases) - len(shown), 'more kind')} of step"]
    return f"{ran}; {listed(phrases)}."


def describe_timings(setups: Iterable[tuple[str | None, str | None]]) -> list[str]:
    """Return a sentence that names the products and profiles of some runs, if they have any."""
    names = [
        f"{product_named(product).title}'s {profile} profile"
        if product
        else f"the {profile} profile"
        for product, profile in dict.fromkeys(setups)
        if profile
    ]
    return [f"The timings are based on {listed(names)}."] if names else []


def describe_nodes(
    nodes: Collection[str], scenario: Scenario, total: int, *, as_subject: bool = False
) -> str:
    """Describe a subset of `total` nodes by zone or region if possible, otherwise by name."""
    cluster = scenario.cluster
    clients = cluster.client_places.keys()
    if total > 1 and len(nodes) == total and clients.isdisjoint(nodes) and not cluster.tool_nodes:
        return all_of(total, "node")
    if len(nodes) > 1 and (cluster.zones or cluster.regions):
        places: Mapping[str, str] = cluster.all_places
        place, *other_places = {places.get(node) for node in nodes}
        place_size = sum(other == place for other in places.values())
        if not other_places and len(nodes) == place_size:
            group = f"{'zone' if cluster.zones else 'region'} {place}"
            return f"the nodes of {group}" if as_subject else group
    if len(nodes) > NAMES_SHOWN_MAX and clients >= set(nodes):
        return plural(len(nodes), "client")
    return some_names(sorted(nodes, key=natural_order))


def _phrases(run: ObservedRun) -> Iterator[str]:
    """Yield one phrase for each group of steps that differ only in their nodes."""
    groups: dict[tuple[str, bool], list[ExecutedStep]] = {}
    for step in run.shown_steps():
        if not isinstance(step.args, ENDINGS):
            # A kill with `for` restarts its node, which a shared phrase would not mention.
            restarts = bool(step.fault and step.fault.kind.ends_process and step.args.length)
            groups.setdefault((step.args.text(_WHO), restarts), []).append(step)
    previous_nodes: set[str] | None = None
    for (text, _), group in groups.items():
        nodes = {name for step in group for name in step.nodes}
        phrase = _in_past_tense(text)
        if noun := group[0].args.round_noun:
            rounds = run.facts.steps.rounds_of({step.title for step in group})
            if not rounds.count:
                continue
            nodes = rounds.nodes
            is_stated = len(group) == 1 and not group[0].args.length
            count = "" if is_stated else f" ({plural(rounds.count, noun)})"
            yield phrase.replace(_WHO, run.describe(nodes)) + _duration(group, run.now) + count
        elif nodes == previous_nodes and type(group[0].args) in FOLLOW_UPS:
            yield phrase.replace(_WHO, "it" if len(nodes) == 1 else "them")
        else:
            who, how_often = _targets(group, run.describe(nodes))
            duration = _duration(group, run.now)
            if f"{_WHO} with " in phrase:  # Keep "in turn" next to the nodes.
                yield phrase.replace(_WHO, who + how_often) + duration
            else:
                yield phrase.replace(_WHO, who) + duration + how_often
        previous_nodes = nodes


def _in_past_tense(imperative: str) -> str:
    verb, _, rest = imperative.partition(" ")
    regular = verb.removesuffix("e") + "ed"
    return f"{_PAST_TENSE.get(verb, regular)} {rest}"


def _duration(group: Sequence[ExecutedStep], now: float) -> str:
    """Return how long a group of steps has lasted, as a suffix; empty if that is open-ended."""
    args = group[0].args
    if not args.is_ended_by(*ENDINGS):
        lengths = [step.time_in_effect(now) for step in group]
        return _lasting(lengths) if all(step.args.length for step in group) and any(lengths) else ""
    if args.is_instant:  # The text of a clock's jump states its length.
        return ""
    faults = [step.fault for step in group if step.fault is not None]
    ended = [fault.end - fault.start for fault in faults if fault.start < fault.end <= now]
    ongoing = [now - fault.start for fault in faults if fault.end > now]
    if not ended:
        return ""
    return _lasting([*ended, max(ongoing)] if ongoing else ended)


def _lasting(lengths: Sequence[float]) -> str:
    shortest, longest = show_seconds(min(lengths)), show_seconds(max(lengths))
    return f" for {longest}" if shortest == longest else f" for up to {longest}"


def _targets(group: Sequence[ExecutedStep], names: str) -> tuple[str, str]:
    """Return the nodes that each step of a group hit, and a suffix that says how often.

    `names` describes the nodes of all steps together, which were not necessarily hit at once.
    """
    hits = [frozenset(step.nodes) for step in group]
    sizes = [len(hit) for hit in hits]
    count = times(len(group))
    if len(set(hits)) == 1:
        return names, f" ({count})" if len(group) > 1 else ""
    if all(step.args.subjects == ("leader",) for step in group):
        return "the leader", f" ({count})"
    are_disjoint = sum(sizes) == len(frozenset().union(*hits))
    if are_disjoint:
        return names, " in turn" if group[0].time < group[-1].time else ""
    size = "one node" if max(sizes) == 1 else plural(max(sizes), "node")
    if min(sizes) < max(sizes):
        size = f"up to {size}"
    return size, f" ({count}, across {names})"


def _size(cluster: ScenarioCluster) -> str:
    tools = len(cluster.tool_nodes)
    members, servers = sum(cluster.sizes.values()) - tools, len(cluster.server_names)
    parts = [plural(members, "node")]
    if cluster.has_clients or cluster.clients:
        clients = members + size_of(cluster.clients) - servers
        parts = [plural(servers, "server"), plural(clients, "client")]
    return listed([*parts, plural(tools, "tool")] if tools else parts)


def _product(cluster: ScenarioCluster, result: Result) -> str:
    if result.settings is None:
        return ""
    changed = (f"{name} = {value}" for name, value in result.settings.items())
    settings = ", ".join(changed) or "default settings"
    title = f"{cluster.definition.title} {cluster.version}".strip()
    features = capabilities(result.backend)
    is_started = not (features.is_simulated or features.is_attached)
    if is_started and cluster.main_program == OWN_AGENT and not cluster.kind:
        changes = f" ({settings})" if result.settings else ""
        return f"swimnomad with {title}'s settings{changes} on "
    return f"{title} ({settings}) on "


def _profile(cluster: ScenarioCluster, result: Result) -> str:
    """Return a suffix with the profile and the changed settings of a cluster without a product."""
    if result.product or not result.profile:
        return ""
    settings = changed_settings(cluster)
    changes = (f", {name} = {value}" for name, value in settings.items() if name != "profile")
    return f" ({result.profile} profile{''.join(changes)})"


def _network(network: NetworkSpec) -> str:
    troubles = []
    if worst := max((link.loss for link in network.links), default=0.0):
        troubles.append(f"up to {write_share(max(worst, network.loss))} packet loss")
    elif network.loss:
        troubles.append(f"{write_share(network.loss)} packet loss")
    if network.stalls:
        troubles.append("random network stalls")
    return f" with {listed(troubles)}" if troubles else ""
