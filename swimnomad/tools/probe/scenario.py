"""Write a probed cluster as a scenario."""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import product
from statistics import median
from typing import Final

from msgspec.structs import replace

from swimnomad.base.prose import natural_order
from swimnomad.errors import UsageError
from swimnomad.scenario.files.writing import to_yaml
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.network import LinkSpec, NetworkSpec, Observed, StallSpec
from swimnomad.scenario.steps.base.scenario import Scenario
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
    ours = {name: median(rtts(node.pings) or [0]) for name, node in survey.members.items()}
    return {
        pair: [max(trip - ours[pair[0]], _TRIP_MIN) for trip in trips]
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
    trips = {link_of(pair): median(seconds) for pair, seconds in samples.items()}
    groups = group_nodes(list(dict.fromkeys(name for pair in trips for name in pair)), trips)
    zone_of = {name: f"zone-{number}" for number, group in enumerate(groups, 1) for name in group}
    network = _network(analysis, names, zone_of, samples)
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
    if len(groups) > 1:
        cluster = replace(cluster, zones=zones)
    else:
        cluster = replace(cluster, nodes=zones["zone-1"])
    comment = [
        f"Measured by `swimnomad probe`, {period(survey.start, survey.end)}.",
        "Latency is half the round-trip time. Loss is assumed to be equal in both directions.",
        "The gossip settings are " + ("as configured." if request.profile else "the defaults."),
        "Servers and Raft are not included.",
    ]
    if survey.is_tcp:
        comment.append("TCP retransmits lost packets, so most loss appears as latency.")
    if any(finding.cause in ("broken-link", "mtu") for finding in analysis.findings):
        comment.append("A broken link is assumed to pass TCP, and an MTU to apply to all peers.")
    if not survey.is_watched:
        comment.append("One round shows no stalls and little loss; use --for 10m.")
    scenario = Scenario("probed", "A live cluster.", cluster, network, (), (), _DURATION)
    return to_yaml(scenario, "\n".join(comment))


def _network(
    analysis: Analysis,
    names: Mapping[str, str],
    zone_of: Mapping[str, str],
    samples: Mapping[Pair, list[float]],
) -> NetworkSpec:
    survey = analysis.survey
    within: Counter[float] = Counter()
    across: dict[Pair, Counter[float]] = defaultdict(Counter)
    for (source, target), trips in samples.items():
        zones = link_of((zone_of[source], zone_of[target]))
        delays = within if zones[0] == zones[1] else across[zones]
        delays.update(trip / 2 for trip in trips)
    links = [LinkSpec(between=zones, latency=distribution(across[zones])) for zones in across]
    watched, stall_min = (
        (round(survey.end - survey.start), STALL_MIN) if survey.is_watched else (0, 0.0)
    )
    stalls: tuple[StallSpec, ...] = ()
    if lengths := [end - start for spans in analysis.stalls.values() for start, end in spans]:
        stalls = (
            StallSpec(rounded(watched / len(lengths)), distribution(Counter(lengths)), "one"),
        )
    _, nacks, answered = analysis.losses[-1]
    bound = one_way(loss_bound(nacks, nacks, answered or 1))
    return NetworkSpec(
        latency=distribution(within) if within else None,
        loss=one_way(nacks / (answered or 1)),
        links=(*links, *_faulty_links(analysis, names)),
        stalls=stalls,
        observed=Observed(watched, stall_min, rounded(watched / 3), bound),
    )


def _faulty_links(analysis: Analysis, names: Mapping[str, str]) -> Iterator[LinkSpec]:
    """Yield the rules for broken and lossy links, and for MTUs. No two of them conflict."""
    survey = analysis.survey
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
        is_udp_only = not survey.is_tcp and finding.cause in ("broken-link", "udp-blocked")
        blocked = {"loss": 1.0, "transport": "udp" if is_udp_only else "both"}
        if finding.cause == "broken-link":
            apply(nodes[:1], nodes[1:], **blocked)
        for side in finding.fault.sides or [[node] for node in nodes if node in analysis.cut]:
            apply(side, names.keys() - set(side), **blocked)
    peers = defaultdict(list)
    for (source, target), rule in sorted(faults.items()):
        peers[names[source], rule].append(names[target])
    for (source, rule), others in peers.items():
        if len(others) > 1:
            yield replace(rule, source=(source,), target=tuple(others))
            yield replace(rule, source=tuple(others), target=(source,))
        else:
            yield replace(rule, between=(source, *others))
