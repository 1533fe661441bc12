"""From the section `network:` to the links of a simulated world.

A rule of `links` is about ways: from one region or node to another, both ways or one, UDP, TCP or
both. What it does not say is as the next wider rule has it: two nodes, a node and a region, two
regions, the whole network. Two rules of one width for one way must not say different things of it.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import cycle, islice
from typing import Literal

from swimnomad.base.faults import Bandwidth, Burst, Latency
from swimnomad.base.names import Value
from swimnomad.base.suggestions import did_you_mean
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.cluster import LinkFields, LinkSpec, NetworkSpec, StallSpec
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.spec.targets import NAME_ALLOWED, is_name, matching
from swimnomad.sim.network import Link

Transport = Literal["udp", "tcp"]
TRANSPORTS: tuple[Transport, ...] = ("udp", "tcp")
FIELDS = ("latency", "loss", "burst", "bandwidth", "mtu")
"""Fields of a rule that make a link; the others are faults at its ends."""


SITES_MAX = 100


class Way(Value, frozen=True):
    """A link in one direction: regions or nodes, and the transport."""

    source: str
    target: str
    transport: Transport


def ends_of(rule: LinkSpec) -> tuple[tuple[Sequence[str], Sequence[str]], ...]:
    """The ways of a rule as pairs of what it names: one if it says `from` and `to`, else two."""
    if rule.between:
        one, other = rule.between[:1], rule.between[1:]
        return ((one, other), (other, one))
    return ((rule.source, rule.target),)


def sites_in_turn(sites: Mapping[str, int]) -> Iterator[str]:
    """The site of each node: always the one that lacks most of its part. Ends only without sites.

    So it does not depend on how many nodes there are, and some more go where they belong.
    """
    total, counts = sum(sites.values()), dict.fromkeys(sites, 0)
    while sites:
        count = sum(counts.values()) + 1
        site = max(sites, key=lambda one: sites[one] * count - counts[one] * total)
        counts[site] += 1
        yield site


def places_of(network: NetworkSpec, names: Mapping[str, str]) -> Mapping[str, str]:
    """Node to its site, or to its region if the network has no sites."""
    if not network.sites:
        return names
    # The turns repeat once every site has had its part.
    turns = islice(sites_in_turn(network.sites), max(sum(network.sites.values()), 1))
    return dict(zip(names, cycle(turns)))


def links_of(network: NetworkSpec, names: Mapping[str, str]) -> Iterator[tuple[Way, Link]]:
    """Every link that is not as the whole network is, widest first.

    Args:
        network: What the file says.
        names: Node to region, of the nodes there are.
    """
    for way, fields in link_fields(network, names):
        yield way, make_link(fields)


def link_fields(
    network: NetworkSpec, names: Mapping[str, str]
) -> Iterator[tuple[Way, dict[str, object]]]:
    """The same as what the file says of each link, wider rules included."""
    names = places_of(network, names)
    said = _said(network, names)
    for way in sorted(said, key=lambda way: (way.source in names) + (way.target in names)):
        fields = given_of(network)
        for wider in _wider(way, names):
            fields.update(said.get(wider, {}))
        yield way, fields


def default_link(network: NetworkSpec) -> Link:
    """What a way is like that no rule is about."""
    return make_link(given_of(network))


def make_link(fields: Mapping[str, object]) -> Link:
    """A link of the fields of a rule; absent ones are as on a quiet local network."""
    usual = Link()
    latency, loss, length = fields.get("latency"), fields.get("loss", 0.0), fields.get("burst", 0.0)
    bandwidth, mtu = fields.get("bandwidth"), fields.get("mtu", 0)
    assert isinstance(loss, float) and isinstance(length, float) and isinstance(mtu, int)  # noqa: PT018
    burst = bursts(loss, length) if length else None
    return Link(
        latency=latency if isinstance(latency, Latency) else usual.latency,
        loss=0.0 if burst else loss,
        burst=burst,
        bandwidth=bandwidth if isinstance(bandwidth, Bandwidth) else None,
        mtu=mtu,
    )


def bursts(share: float, length: float) -> Burst:
    """Losses of a share of all datagrams, on average `length` in a row.

    In the steady state of the two-state line, share = enter / (enter + leave), and a burst lasts
    1 / leave.
    """
    leave = 1 / length
    return Burst(enter=min(share * leave / (1 - share), 1.0) if share < 1 else 1.0, leave=leave)


def burst_problems(fields: LinkFields, key: str, share_key: str = "loss") -> Problems:
    """What is wrong with losses in bursts; `share_key` is what their share is called at `key`."""
    share, length = fields.loss, fields.burst
    if length and not length >= 1:
        yield Problem(f"{key}.burst", f"found {length:g}; allowed is 1 or more in a row")
    elif length and not 0 < share <= length / (length + 1):
        most = length / (length + 1)
        text = f"found {share:.4g} in bursts of {length:g}; allowed is above 0, at most {most:.4g}"
        yield Problem(f"{key}.{share_key}", text)


def network_problems(network: NetworkSpec, names: Mapping[str, str] | None, on: str) -> Problems:
    """What is wrong with the section: rules about nobody, and rules that contradict each other.

    Args:
        network: What the file says.
        names: Node to region, of the nodes there are; None if no cluster is known.
        on: The backend.
    """
    yield from _fields_problems(network, "network", on)
    yield from _site_problems(network.sites, names or {})
    yield from _stall_problems(network.stalls)
    places = places_of(network, names or {})
    for place, rule in enumerate(network.links):
        key = f"network.links[{place}]"
        if names is not None:
            yield from _end_problems(rule, key, places, network.sites)
        yield from _rule_problems(rule, key)
        yield from _fields_problems(rule, key, on)
        if rule.transport == "tcp" and rule.loss and not capabilities(on).has_tcp_loss:
            yield Problem(f"{key}.loss", "not possible on live for TCP alone; use latency")
    for place, stall in enumerate(network.stalls if names is not None else ()):
        ends = LinkSpec(between=stall.between)
        yield from _end_problems(ends, f"network.stalls[{place}]", places, network.sites)
    yield from _contradictions(network, places)


def _fields_problems(fields: LinkFields, key: str, on: str) -> Problems:
    yield from burst_problems(fields, key)
    yield from _range_problems(fields, key)
    if fields.bandwidth is not None and not capabilities(on).simulates_links:
        yield Problem(f"{key}.bandwidth", f"not possible on {on}; only on sim")


def _site_problems(sites: Mapping[str, int], names: Mapping[str, str]) -> Problems:
    if len(sites) > SITES_MAX:
        yield Problem("network.sites", f"found {len(sites)}; allowed are up to {SITES_MAX}")
    for site, part in sites.items():
        key = f"network.sites.{site}"
        if not is_name(site):
            yield Problem(key, f"found {site!r}; allowed is {NAME_ALLOWED}")
        elif site in names:
            yield Problem(key, "found the name of a node; a site has one of its own")
        if part < 1:
            yield Problem(key, f"found {part}; allowed is a whole number, 1 or more")


def _stall_problems(stalls: Iterable[StallSpec]) -> Problems:
    for place, stall in enumerate(stalls):
        key = f"network.stalls[{place}]"
        if stall.every < STALL_EVERY_MIN:
            text = f"found {stall.every:g} s; allowed is {STALL_EVERY_MIN:g} s or more"
            yield Problem(f"{key}.every", text)
        if stall.between and (len(stall.between) != 2 or stall.of != "all"):
            text = "allowed are two sites, regions, nodes or globs, without of"
            yield Problem(f"{key}.between", f"found {len(stall.between)}; {text}")
        if stall.lasting.is_zero:
            yield Problem(f"{key}.for", "found 0 s; allowed is above 0 s")


def _range_problems(fields: LinkFields, key: str) -> Problems:
    if fields.mtu and not MTU_MIN <= fields.mtu <= MTU_MAX:
        text = f"found {fields.mtu}; allowed are 0 (any) or {MTU_MIN} to {MTU_MAX}"
        yield Problem(f"{key}.mtu", text)


MTU_MIN, MTU_MAX = 68, 65_575
STALL_EVERY_MIN = 0.1
"""Seconds between stalls, on average."""


def _rule_problems(rule: LinkSpec, key: str) -> Problems:
    if bool(rule.between) == bool(rule.source or rule.target):
        yield Problem(key, "allowed is either between, or from and to")
        return
    if rule.between and len(rule.between) != 2:
        text = f"found {len(rule.between)}; allowed are two regions, nodes or globs"
        yield Problem(f"{key}.between", text)
    for field, ends in (("between", rule.between), ("from", rule.source), ("to", rule.target)):
        if not rule.between and field != "between" and not ends:
            yield Problem(key, f"{field} is missing")
    if rule.transport == "tcp" and (rule.duplicate or rule.reorder or rule.corrupt):
        text = "found tcp; duplicate, reorder and corrupt are for datagrams"
        yield Problem(f"{key}.transport", text)
    if not given_of(rule) and not (rule.duplicate or rule.reorder or rule.corrupt):
        yield Problem(key, "says nothing of its links")


def _end_problems(
    rule: LinkSpec, key: str, names: Mapping[str, str], sites: Mapping[str, object]
) -> Problems:
    """Whether a rule is about anybody: a site or region, or nodes there are."""
    places = sites or dict.fromkeys(names.values())
    for field, ends in (("between", rule.between), ("from", rule.source), ("to", rule.target)):
        for end in ends:
            if end not in places and not matching(end, names):
                allowed = ", ".join([*places, *list(names)[:3]])
                text = f"found {end!r}; allowed are {allowed}, other nodes, globs"
                text += did_you_mean(end, [*places, *names])
                yield Problem(f"{key}.{field}", text)


def _contradictions(network: NetworkSpec, names: Mapping[str, str]) -> Problems:
    first: dict[tuple[Way, str], tuple[int, object]] = {}
    for place, rule in enumerate(network.links):
        given = given_of(rule)
        for way in _ways(rule, names):
            for field, value in given.items():
                before, known = first.setdefault((way, field), (place, value))
                if known != value:
                    text = (
                        f"found another {field} from {way.source} to {way.target} ({way.transport})"
                        f" than network.links[{before}] has; allowed is one"
                    )
                    yield Problem(f"network.links[{place}].{field}", text)
                    return


def _said(network: NetworkSpec, names: Mapping[str, str]) -> dict[Way, dict[str, object]]:
    said: dict[Way, dict[str, object]] = {}
    for rule in network.links:
        given = given_of(rule)
        for way in _ways(rule, names) if given else ():
            said.setdefault(way, {}).update(given)
    return said


def _ways(rule: LinkSpec, names: Mapping[str, str]) -> Iterator[Way]:
    regions = dict.fromkeys(names.values())
    for sources, targets in ends_of(rule):
        for transport in TRANSPORTS if rule.transport == "both" else (rule.transport,):
            for source in _places(sources, names, regions):
                for target in _places(targets, names, regions):
                    if source != target or source in regions:
                        yield Way(source, target, transport)


def _places(
    texts: Sequence[str], names: Mapping[str, str], regions: Mapping[str, object]
) -> list[str]:
    """The regions and nodes that texts mean; a region is one place, a glob many nodes."""
    found: dict[str, None] = {}
    for text in texts:
        found.update(dict.fromkeys([text] if text in regions else matching(text, names)))
    return list(found)


def nodes_at(texts: Sequence[str], names: Mapping[str, str]) -> tuple[str, ...]:
    """The nodes that names of regions, names of nodes and globs mean."""
    meant = [
        name
        for name, region in names.items()
        if any(text == region or matching(text, (name,)) for text in texts)
    ]
    return tuple(meant)


def _wider(way: Way, names: Mapping[str, str]) -> Iterator[Way]:
    """The ways that this one is part of, widest first, itself last."""
    source = names.get(way.source, way.source)
    target = names.get(way.target, way.target)
    pairs = ((source, target), (source, way.target), (way.source, target), (way.source, way.target))
    for pair in dict.fromkeys(pairs):
        yield Way(*pair, way.transport)


def given_of(fields: LinkFields) -> dict[str, object]:
    """The fields that a rule says something about."""
    usual = LinkFields()
    given = {name: getattr(fields, name) for name in FIELDS}
    return {name: value for name, value in given.items() if value != getattr(usual, name)}
