"""Write a probed cluster as a scenario."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import product
from statistics import median
from typing import Final

from msgspec.structs import replace

from swimnomad.base.prose import natural_order
from swimnomad.errors import UsageError
from swimnomad.scenario.files.writing import to_yaml
from swimnomad.scenario.runtime.kinds import Scenario
from swimnomad.scenario.spec.cluster import (
    LinkSpec,
    NetworkSpec,
    Observed,
    ScenarioCluster,
    StallSpec,
)
from swimnomad.tools.diagnose.descriptions import period
from swimnomad.tools.diagnose.incident import scenario_names
from swimnomad.tools.measure.measurement import distribution, loss_bound, one_way, rounded
from swimnomad.tools.measure.sites import group_nodes
from swimnomad.tools.probe.analysis import Analysis
from swimnomad.tools.probe.losses import STALL_MIN
from swimnomad.tools.probe.request import ProbeRequest
from swimnomad.tools.probe.survey import ClusterSurvey, Pair, link_of, rtts

_DURATION: Final = 120.0
_TRIP_MIN: Final = 0.0001
"""The shortest round trip in seconds. A difference of two measurements can be less, or negative."""


def round_trips(survey: ClusterSurvey) -> dict[Pair, list[float]]:
    """Return the round-trip times between members, without our own to the member that pings."""
    own = {name: median(rtts(node.pings) or [0]) for name, node in survey.members.items()}
    return {
        pair: [max(trip - own[pair[0]], _TRIP_MIN) for trip in trips]
        for pair, attempts in survey.links.items()
        if (trips := rtts(attempts))
    }


def scenario_yaml(analysis: Analysis, request: ProbeRequest) -> str:
    """Return a scenario with the cluster's size, product and measured links.

    Raises:
        UsageError: If no link was measured.
    """
    survey = analysis.survey
    samples = round_trips(survey)
    if not samples:
        raise UsageError("no link between two members could be measured")
    names = scenario_names(sorted(survey.members, key=natural_order))
    trips = {link_of(pair): median(its) for pair, its in samples.items()}
    groups = group_nodes(list(dict.fromkeys(name for pair in trips for name in pair)), trips)
    zone_of = {name: f"zone-{at}" for at, group in enumerate(groups, 1) for name in group}
    delays: dict[tuple[str, ...], Counter[float]] = defaultdict(Counter)
    for pair, its in samples.items():
        ends = tuple(sorted({zone_of[name] for name in pair}))
        delays[ends if ends[1:] else ()].update(trip / 2 for trip in its)
    links = [LinkSpec(between=ends, latency=distribution(delays[ends])) for ends in delays if ends]
    links += _faulty_links(analysis, names)
    rest, watched = analysis.losses[-1], round(survey.end - survey.start) * survey.is_watched
    lengths = [end - start for spans in analysis.stalls.values() for start, end in spans]
    bound = one_way(loss_bound(rest.nacks, rest.nacks, rest.answered or 1))
    network = NetworkSpec(
        latency=distribution(delays[()]) if () in delays else None,
        loss=one_way(rest.nacks / (rest.answered or 1)),
        links=tuple(links),
        stalls=(StallSpec(rounded(watched / len(lengths)), distribution(Counter(lengths)), "one"),)
        if lengths
        else (),
        observed=Observed(watched, STALL_MIN * survey.is_watched, rounded(watched / 3), bound),
    )
    zones: dict[str, int | tuple[str, ...]] = {
        zone: tuple(new for old, new in names.items() if zone_of.get(old, "zone-1") == zone)
        for zone in dict.fromkeys(zone_of.values())
    }
    cluster = ScenarioCluster(
        product=survey.product.name,
        profile=request.profile or survey.product.profile,
        overrides=dict(request.settings),
        start="converged",
    )
    cluster = (
        replace(cluster, zones=zones) if groups[1:] else replace(cluster, nodes=zones["zone-1"])
    )
    comment = [
        f"Measured by `swimnomad probe`, {period(survey.start, survey.end)}.",
        "Latency is half the round-trip time. Loss is assumed to be equal in both directions.",
        "The gossip settings are " + ("as configured." if request.profile else "the defaults."),
        "Servers and Raft are not included.",
    ]
    if survey.product.packets == "tcp":
        comment.append("TCP retransmits lost packets, so most loss appears as latency.")
    if any(one.cause in ("broken-link", "mtu") for one in analysis.findings):
        comment.append("A broken link is assumed to pass TCP, and an MTU to apply to all peers.")
    if not survey.is_watched:
        comment.append("One round shows no stalls and little loss; use --for 10m.")
    scenario = Scenario("probed", "A live cluster.", cluster, network, (), (), _DURATION)
    return to_yaml(scenario, "\n".join(comment))


def _faulty_links(analysis: Analysis, names: Mapping[str, str]) -> Iterator[LinkSpec]:
    """Yield the rules for broken and lossy links, and for MTUs. No two of them conflict."""
    survey = analysis.survey
    is_udp = survey.product.packets == "udp"
    faults: dict[Pair, LinkSpec] = defaultdict(LinkSpec)

    def apply(nodes: Sequence[str], others: Iterable[str], **fields: object) -> None:
        for pair in product(nodes, others):
            if pair[0] != pair[1] and set(pair) <= names.keys():
                key = link_of(pair)
                faults[key] = replace(faults[key], **fields)

    for name, node in survey.members.items():
        if node.mtu:
            apply([name], names, mtu=node.mtu)
    for loss in analysis.losses[:-1]:
        apply(loss.nodes[:1], loss.nodes[1:] or names, loss=one_way(loss.nacks / loss.answered))
    for finding in analysis.findings:
        nodes = finding.nodes
        is_udp_only = is_udp and finding.cause in ("broken-link", "udp-blocked")
        blocked = {"loss": 1.0, "transport": "udp" if is_udp_only else "both"}
        if finding.cause == "broken-link":
            apply(nodes[:1], nodes[1:], **blocked)
        for side in finding.fault.sides or [[one] for one in nodes if one in analysis.cut]:
            apply(side, names.keys() - set(side), **blocked)
    peers = defaultdict(list)
    for (one, other), rule in sorted(faults.items()):
        peers[names[one], rule].append(names[other])
    for (one, rule), others in peers.items():
        if others[1:]:
            yield replace(rule, source=(one,), target=tuple(others))
            yield replace(rule, source=tuple(others), target=(one,))
        else:
            yield replace(rule, between=(one, *others))
