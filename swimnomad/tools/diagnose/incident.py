"""Turn findings into a scenario that reproduces them."""

import base64
import json
import math
import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from swimnomad.base.prose import natural_order
from swimnomad.base.values import Value
from swimnomad.errors import UsageError
from swimnomad.products.catalog import product_named
from swimnomad.products.logs.messages import MessageKind
from swimnomad.products.product import Product
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.targets import is_name, is_random
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.tools.diagnose.descriptions import blame
from swimnomad.tools.diagnose.findings import Finding
from swimnomad.tools.diagnose.model import Logs

MEMBERS_MIN, MEMBERS_MAX = 3, 1000
_LEAD: Final = 5.0
"""Healthy seconds before a fault."""
_PROBES_MAX: Final = 600
"""Length of the longest scenario in probe intervals; large clusters get less."""
_NODE_PROBES_MAX: Final = 30_000
_DEFAULT_LOSS: Final = 0.3
_LEAVE_SECONDS: Final = 4.0
"""Seconds from a node's stop until it restarts misconfigured. Consul takes 3 s to leave."""
_ELECTION_SECONDS: Final = 15.0
"""Time for the first election, which takes Consul 5 to 10 s."""
_OTHER_KEY: Final = base64.b64encode(b"another key 16 B").decode()
_UNREACHABLE: Final = "192.0.2.1"
"""A substitute for an advertised address that is unknown or not IPv4."""
_IPV4: Final = re.compile(r"\d{1,3}(?:\.\d{1,3}){3}")
_FOREIGN: Final = "The node restarts with another cluster label, as if its address had been reused."

Span = tuple[float, float]
Step = dict[str, object]


class Incident(Value, frozen=True):
    """A scenario, and how it corresponds to the logs."""

    scenario: Scenario
    findings: tuple[Finding, ...]
    """The findings that it reproduces."""
    names: Mapping[str, str]
    """The scenario's name for each member."""
    spans: tuple[Span, ...]
    """The periods of the logs that it covers, back to back; quiet periods are left out."""
    notes: tuple[str, ...]

    @property
    def product(self) -> Product:
        """The product, or for Consul's WAN pool that pool."""
        return self.scenario.cluster.definition


def incident_of(logs: Logs, findings: Sequence[Finding], members: int | None = None) -> Incident:
    """Return a scenario for the first reproducible finding, and for later independent ones.

    Args:
        logs: The logs in which the findings were made.
        findings: At least one finding, most important first.
        members: The cluster size. By default, the members that the logs mention.

    Raises:
        UsageError: If no scenario step can inject the cause.
    """
    chosen = _independent(list(filter(is_reproducible, findings)) or findings)
    product = product_named("consul-wan" if chosen[0].pool == "wan" else logs.product)
    names = scenario_names(_members(logs, chosen, members))
    cluster = ScenarioCluster(product=product.name)
    interval = float(str(product.values()["probe_interval"]))
    longest = interval * max(120, min(_PROBES_MAX, _NODE_PROBES_MAX // len(names)))
    spans, is_cut = _spans(logs, chosen, cluster.bound(len(names)).suspicion_max, longest)
    duration = max(math.ceil(sum(end - start for start, end in spans)), 2 * _LEAD)
    servers = _servers(logs, chosen, product, names)
    lead = _ELECTION_SECONDS if servers else 0.0
    steps = [step for finding in chosen for step in _steps(finding, names, spans, duration)]
    chosen = [
        finding for finding in chosen if _elapsed(_intervals(finding)[0][0], spans) < duration
    ]
    # With its random suffixes, dskit would have had no conflict at a new address.
    has_fixed_names = product.dskit and any(one.cause == "address-change" for one in chosen)
    document = {
        "name": "incident",
        "description": "Inferred from logs: "
        + ", ".join(
            blame(finding.cause, [names[node] for node in finding.nodes]) for finding in chosen
        ),
        "cluster": {
            "nodes": list(names.values()),
            "product": product.name,
            "start": "converged",
            **({"servers": servers} if servers else {}),
            **({"overrides": {"randomize_node_name": False}} if has_fixed_names else {}),
            **(
                {"encrypt": True} if any(finding.cause == "wrong-key" for finding in chosen) else {}
            ),
        },
        "duration": f"{duration + lead:g}s",
        "steps": [
            {"at": f"{max(at + lead, 0):.1f}s", **step}
            for at, step in sorted(steps, key=lambda pair: pair[0])
        ],
    }
    notes = [_FOREIGN] if any(finding.cause == "foreign-cluster" for finding in chosen) else []
    if servers:
        notes.append("Which server leads depends on the seed.")
    if is_cut:
        notes.append("The scenario covers only the start of the incident.")
    if len(chosen) < len(findings):
        notes.append(f"It reproduces {len(chosen)} of {len(findings)} findings.")
    if members is None and not any(log.starts for log in logs.logs):
        notes.append("The logs may not name every member; set the cluster size with --members.")
    scenario = load_text(json.dumps(document), source="the inferred scenario")
    return Incident(scenario, tuple(chosen), names, tuple(spans), tuple(notes))


def is_reproducible(finding: Finding) -> bool:
    """Return whether scenario steps can inject the cause of a finding."""
    names = {node: node for node in _involved(finding)}
    try:
        return not finding.is_stated and bool(_fault(finding, names, None, _LEAD))
    except UsageError:
        return False


def _servers(
    logs: Logs, findings: Sequence[Finding], product: Product, names: Mapping[str, str]
) -> list[str]:
    """Return the Raft servers, if the incident cost the cluster its leader."""
    is_outage = any(finding.impact and finding.impact.outage for finding in findings)
    if not is_outage or "raft_multiplier" not in product.agent_settings:
        return []
    added = {event.subject for event in logs.events if event.kind is MessageKind.SERVER_ADDED}
    is_everyone = not product.clients_gossip
    return [name for member, name in names.items() if is_everyone or member in added]


def _independent(findings: Sequence[Finding]) -> list[Finding]:
    """Return the findings to reproduce together: the first, and others that are independent of it.

    Each further finding must be in the same pool, concern other nodes, be reproducible, and have
    more than low confidence.
    """
    chosen = [findings[0]]
    for finding in findings[1:]:
        taken = {node for other in chosen for node in other.nodes}
        is_separate = finding.pool == chosen[0].pool and taken.isdisjoint(finding.nodes)
        if is_separate and finding.confidence != "low" and is_reproducible(finding):
            chosen.append(finding)
    return chosen


def _involved(finding: Finding) -> list[str]:
    return [node for side in (finding.nodes, *finding.fault.sides) for node in side]


def _intervals(finding: Finding) -> Sequence[tuple[float, float | None]]:
    times = [event.time for event in finding.evidence] or [0.0]
    return sorted(finding.fault.intervals, key=lambda span: span[0]) or [(min(times), max(times))]


def _members(logs: Logs, findings: Sequence[Finding], size: int | None) -> list[str]:
    """Return the members at the time of the incident, padded or cut to `size`."""
    start, pool = min(_intervals(finding)[0][0] for finding in findings), findings[0].pool
    present = set(logs.members) if pool == "lan" else set()
    for event in (event for event in logs.events if event.pool == pool):
        is_gone = event.kind in (MessageKind.LEFT, MessageKind.GONE, MessageKind.REAPED)
        if is_gone and event.time < start:
            present.discard(event.subject)
        elif event.subject and (event.kind is MessageKind.JOINED or pool == "wan"):
            present.add(event.subject)
    needed = [name for finding in findings for name in _involved(finding)]
    writers = [log.name for log in logs.logs if log.name in present]
    others = sorted(present, key=natural_order)
    names = list(dict.fromkeys([*needed, *writers, *others]))
    unnamed = [log.name for log in logs.logs if not log.named and not log.mixed]
    # If a known member has no log, a log without a name may be that member's, and adds no member.
    count = size or len(names) + (len(unnamed) if present <= {*writers, *needed} else 0)
    count = max(min(count, MEMBERS_MAX), MEMBERS_MIN, len(set(needed)))
    names = sorted(names[:count], key=natural_order)
    spare = (name for number in range(1, 2 * count) if (name := f"peer-{number}") not in names)
    return names + [next(spare) for _ in range(count - len(names))]


def scenario_names(members: Sequence[str]) -> dict[str, str]:
    """Map member names, which are untrusted, to distinct names that are valid in a scenario."""
    names: dict[str, str] = {}
    for member in members:
        plain = member if member[:1].isdigit() else member.partition(".")[0]
        base = re.sub(r"[^A-Za-z0-9_-]+", "-", plain).strip("-")[:63]
        is_keyword = base in ("leader", "each", "global") or is_random(base)
        if is_keyword or not is_name(base) or not re.search("[A-Za-z]", base):
            base = f"node-{base}".rstrip("-")
        name, number = base, 1
        while name in names.values():
            number += 1
            name = f"{base}-{number}"
        names[member] = name
    return names


def _spans(
    logs: Logs, findings: Sequence[Finding], tail: float, longest: float
) -> tuple[list[Span], bool]:
    """Return the periods around the faults, and whether they were cut to `longest` seconds."""
    first = _intervals(findings[0])[0][0]
    merged: list[Span] = []
    intervals = [interval for finding in findings for interval in _intervals(finding)]
    for start, end in sorted((start, end or logs.end) for start, end in intervals):
        until = max(min(end + tail, logs.end + 1), start + _LEAD)
        if merged and start - _LEAD <= merged[-1][1]:
            merged[-1] = merged[-1][0], max(merged[-1][1], until)
        else:
            merged.append((start - _LEAD, until))
    total = sum(end - start for start, end in merged)
    if total > longest:  # The most important finding must be among those kept.
        merged = [(max(start, first - _LEAD), end) for start, end in merged if end > first]
    spans, remaining = [], longest
    for start, end in merged:
        if remaining > 2 * _LEAD:
            spans.append((start, min(end, start + remaining)))
            remaining -= end - start
    return spans, total > longest


def _elapsed(time: float, spans: Sequence[Span]) -> float:
    """Convert a time in the logs to the scenario's time. Return infinity after the last span."""
    if time >= spans[-1][1]:
        return math.inf
    return round(sum(max(0.0, min(time, end) - start) for start, end in spans), 1)


def _steps(
    finding: Finding, names: Mapping[str, str], spans: Sequence[Span], duration: float
) -> Iterator[tuple[float, Step]]:
    earliest = 0.0
    for start, end in _intervals(finding):
        at = max(_elapsed(start, spans), earliest)
        until = math.inf if end is None else max(_elapsed(end, spans), at + 1)
        if at >= duration - 1 or (end is not None and end < spans[0][0]):
            continue
        seconds = until - at if until < duration else None
        for delay, step in _fault(finding, names, seconds, duration - at):
            yield at + delay, step
        earliest = until + 0.1


def _fault(
    finding: Finding, names: Mapping[str, str], seconds: float | None, remaining: float
) -> list[tuple[float, Step]]:
    """Return the steps that inject a finding's fault once, each with its delay.

    `seconds` is the length of the fault, or None if the fault does not end.
    """
    fault = finding.fault
    nodes = [names[node] for node in finding.nodes]
    sides = [[names[node] for node in side] for side in fault.sides]
    target = {"target": nodes} if nodes else {}
    paths = {"target": sides[0], "peers": sides[1]} if len(sides) > 1 else target
    lasting = {} if seconds is None else {"for": f"{seconds:.1f}s"}
    cause = finding.cause
    if cause == "cluster-wide" and fault.loss in (None, 1.0):
        return [(0.0, {"stall": {"for": f"{seconds or remaining:.1f}s"}})]
    if cause in ("packet-loss", "cluster-wide"):
        rate = f"{min(max(round(100 * (fault.loss or _DEFAULT_LOSS)), 1), 99)}%"
        transport = "udp" if fault.is_udp_only else "both"
        return [(0.0, {"loss": {"rate": rate, "transport": transport, **paths, **lasting}})]
    if cause == "udp-blocked":
        return [(0.0, {"block": {**paths, "transport": "udp", **lasting}})]
    if cause == "partial-mesh" or (cause == "partition" and len(sides) > 2):
        groups = {"side": sides[0], "against": sides[1], "groups": sides[2:]}
        return [(0.0, {"partition": {**groups, **lasting}})]
    if cause == "partition" and (nodes or sides):
        return [(0.0, {"partition": {"side": sides[0] if sides else nodes, **lasting}})]
    length = min(seconds or 1.0, remaining - 1)
    if nodes and (steps := _node_fault(finding, nodes, lasting, length)):
        return steps
    raise UsageError(f"no scenario step can inject {blame(cause, finding.nodes)}")


def _node_fault(
    finding: Finding, nodes: list[str], lasting: Mapping[str, str], seconds: float
) -> list[tuple[float, Step]] | None:
    """Return the steps of a fault on certain nodes, if the finding's cause has any."""
    target = {"target": nodes}
    host = next(filter(_IPV4.fullmatch, finding.fault.addresses), _UNREACHABLE)
    has_failed = any(event.kind is MessageKind.FAILED for event in finding.evidence)

    def misconfigure(stop: str, **overrides: str) -> list[tuple[float, Step]]:
        restart = {**target, "data": "empty", "overrides": overrides}
        return [(-_LEAVE_SECONDS, {stop: target}), (0.0, {"restart": restart})]

    relabel: Step = {"restart": {**target, "label": "other", "join": False}}
    by_cause: dict[str, list[tuple[float, Step]]] = {
        "crash": [(0.0, {"kill": {**target, **lasting}})],
        "pause": [(0.0, {"pause": {**target, **lasting}})],
        "inbound-blocked": [(0.0, {"block": {**target, "direction": "in", **lasting}})],
        "name-conflict": [(0.0, {"conflict": {"target": nodes[0], **lasting}})],
        "address-change": _moves(nodes, seconds),
        "wrong-key": misconfigure("kill" if has_failed else "leave", encrypt=_OTHER_KEY),
        "bad-advertise-address": misconfigure("leave", advertise_addr=host),
        "foreign-cluster": [(0.0, {"kill": target}), (0.5, relabel)],
    }
    return by_cause.get(finding.cause)


def _moves(nodes: Sequence[str], seconds: float) -> list[tuple[float, Step]]:
    """Return the steps that restart nodes at new addresses, one after another, within a period."""
    each = seconds / len(nodes)
    steps: list[tuple[float, Step]] = []
    for index, node in enumerate(nodes):
        steps.append((index * each, {"kill": {"target": [node]}}))
        steps.append(((index + 1) * each, {"restart": {"target": [node], "address": "new"}}))
    return steps
