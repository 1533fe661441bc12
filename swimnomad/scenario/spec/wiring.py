"""Turns the `network` section into the links of a simulation.

A rule in `links` applies between regions or nodes, in one or both directions, to UDP, TCP or both.
Properties that it omits are inherited from the next wider rule: two nodes, a node and a region, two
regions, the whole network. Two rules of the same width must not contradict each other.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import cycle, islice
from typing import Literal

from swimnomad.base.faults import Bandwidth, Burst
from swimnomad.base.latency import Latency
from swimnomad.base.suggestions import did_you_mean
from swimnomad.base.values import Value
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.network import LinkFields, LinkSpec, NetworkSpec, StallSpec
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.spec.targets import NAME_ALLOWED, is_name, matching
from swimnomad.sim.network import Link

Transport = Literal["udp", "tcp"]
TRANSPORTS: tuple[Transport, ...] = ("udp", "tcp")
FIELDS = ("latency", "loss", "burst", "bandwidth", "mtu")
"""The fields of a rule that describe the link itself; the others become faults at its ends."""


SITES_MAX = 100


class Way(Value, frozen=True):
    """A link in one direction: regions or nodes, and the transport."""

    source: str
    target: str
    transport: Transport


def ends_of(rule: LinkSpec) -> tuple[tuple[Sequence[str], Sequence[str]], ...]:
    """Return the (sources, targets) pairs of a rule: one for `from` and `to`, two for `between`."""
    if rule.between:
        one, other = rule.between[:1], rule.between[1:]
        return ((one, other), (other, one))
    return ((rule.source, rule.target),)


def sites_in_turn(sites: Mapping[str, int]) -> Iterator[str]:
    """Yield a site for each node in turn, always the site that is furthest below its quota.

    The assignment does not depend on the cluster size, so nodes started later fit in too.
    """
    total, counts = sum(sites.values()), dict.fromkeys(sites, 0)
    while sites:
        count = sum(counts.values()) + 1
        site = max(sites, key=lambda one: sites[one] * count - counts[one] * total)
        counts[site] += 1
        yield site


def places_of(network: NetworkSpec, names: Mapping[str, str]) -> Mapping[str, str]:
    """Return the site of each node, or its entry in `names` if the network has no sites."""
    if not network.sites:
        return names
    # The sequence repeats once every site has reached its quota.
    turns = islice(sites_in_turn(network.sites), max(sum(network.sites.values()), 1))
    return dict(zip(names, cycle(turns)))


def links_of(network: NetworkSpec, names: Mapping[str, str]) -> Iterator[tuple[Way, Link]]:
    """Yield every link that differs from the network's default, widest first.

    Args:
        network: The `network` section.
        names: The zone or region of each node.
    """
    for way, fields in link_fields(network, names):
        yield way, make_link(fields)


def link_fields(
    network: NetworkSpec, names: Mapping[str, str]
) -> Iterator[tuple[Way, dict[str, object]]]:
    """Yield the configured fields of each link, including those inherited from wider rules."""
    names = places_of(network, names)
    fields_by_direction = _fields_by_direction(network, names)
    for way in sorted(
        fields_by_direction, key=lambda way: (way.source in names) + (way.target in names)
    ):
        fields = given_of(network)
        for wider in _wider(way, names):
            fields.update(fields_by_direction.get(wider, {}))
        yield way, fields


def default_link(network: NetworkSpec) -> Link:
    """Return the default link, which is used when no rule matches."""
    return make_link(given_of(network))


def is_reliable(network: NetworkSpec, timeout: float) -> bool:
    """Return whether each packet arrives once and in order, and its reply within `timeout`."""
    links = (network, *network.links)
    rates = (rate for one in links for rate in (one.loss, one.duplicate, one.reorder, one.corrupt))
    if network.stalls or any(rates) or any(one.mtu or one.bandwidth for one in links):
        return False
    return all(2 * one.latency.longest < timeout for one in links if one.latency)


def make_link(fields: Mapping[str, object]) -> Link:
    """Return a link with these fields. The defaults model an idle LAN."""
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
    """Return a burst model with loss rate `share` and a mean of `length` consecutive losses.

    In the steady state of the two-state model, share = enter / (enter + leave), and a burst lasts
    1 / leave packets.
    """
    leave = 1 / length
    return Burst(enter=min(share * leave / (1 - share), 1.0) if share < 1 else 1.0, leave=leave)


def burst_problems(fields: LinkFields, key: str, share_key: str = "loss") -> Problems:
    """Yield errors in `burst` and the loss rate, whose key below `key` is `share_key`."""
    share, length = fields.loss, fields.burst
    if length and not length >= 1:
        yield Problem(f"{key}.burst", f"must be at least 1 packet, got {length:g}")
    elif length and not 0 < share <= length / (length + 1):
        most = length / (length + 1)
        text = f"must be above 0 and at most {most:.4g} for bursts of {length:g}, got {share:.4g}"
        yield Problem(f"{key}.{share_key}", text)


def network_problems(network: NetworkSpec, names: Mapping[str, str] | None, on: str) -> Problems:
    """Yield the validation errors of the `network` section.

    Args:
        network: The section.
        names: The zone or region of each node; None if no cluster is known.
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
            yield Problem(f"{key}.loss", "TCP-only loss is not supported on live; use latency")
    for place, stall in enumerate(network.stalls if names is not None else ()):
        ends = LinkSpec(between=stall.between)
        yield from _end_problems(ends, f"network.stalls[{place}]", places, network.sites)
    yield from _contradictions(network, places)


def _fields_problems(fields: LinkFields, key: str, on: str) -> Problems:
    yield from burst_problems(fields, key)
    yield from _range_problems(fields, key)
    if fields.bandwidth is not None and not capabilities(on).simulates_links:
        yield Problem(f"{key}.bandwidth", f"not supported on {on}, only on sim")


def _site_problems(sites: Mapping[str, int], names: Mapping[str, str]) -> Problems:
    if len(sites) > SITES_MAX:
        yield Problem("network.sites", f"expected at most {SITES_MAX} sites, got {len(sites)}")
    for site, part in sites.items():
        key = f"network.sites.{site}"
        if not is_name(site):
            yield Problem(key, f"expected {NAME_ALLOWED}, got {site!r}")
        elif site in names:
            yield Problem(key, "a site cannot have the same name as a node")
        if part < 1:
            yield Problem(key, f"expected a whole number of at least 1, got {part}")


def _stall_problems(stalls: Iterable[StallSpec]) -> Problems:
    for place, stall in enumerate(stalls):
        key = f"network.stalls[{place}]"
        if stall.every < STALL_EVERY_MIN:
            text = f"must be at least {STALL_EVERY_MIN:g} s, got {stall.every:g} s"
            yield Problem(f"{key}.every", text)
        if stall.between and (len(stall.between) != 2 or stall.of != "all"):
            text = "expected two sites, regions, nodes or globs, and no `of`"
            yield Problem(f"{key}.between", f"{text}; got {len(stall.between)}")
        if stall.lasting.is_zero:
            yield Problem(f"{key}.for", "must be greater than 0 s")


def _range_problems(fields: LinkFields, key: str) -> Problems:
    if fields.mtu and not MTU_MIN <= fields.mtu <= MTU_MAX:
        text = f"expected {MTU_MIN} to {MTU_MAX}, or 0 for no limit, got {fields.mtu}"
        yield Problem(f"{key}.mtu", text)


MTU_MIN, MTU_MAX = 68, 65_575
STALL_EVERY_MIN = 0.1
"""Lowest mean time between stalls, in seconds."""


def _rule_problems(rule: LinkSpec, key: str) -> Problems:
    if bool(rule.between) == bool(rule.source or rule.target):
        yield Problem(key, "expected either `between`, or `from` and `to`")
        return
    if rule.between and len(rule.between) != 2:
        text = f"expected two regions, nodes or globs, got {len(rule.between)}"
        yield Problem(f"{key}.between", text)
    for field, ends in (("between", rule.between), ("from", rule.source), ("to", rule.target)):
        if not rule.between and field != "between" and not ends:
            yield Problem(key, f"{field} is missing")
    if rule.transport == "tcp" and (rule.duplicate or rule.reorder or rule.corrupt):
        text = "duplicate, reorder and corrupt apply only to UDP"
        yield Problem(f"{key}.transport", text)
    if not given_of(rule) and not (rule.duplicate or rule.reorder or rule.corrupt):
        yield Problem(key, "the rule sets no link property")


def _end_problems(
    rule: LinkSpec, key: str, names: Mapping[str, str], sites: Mapping[str, object]
) -> Problems:
    """Yield errors for rule endpoints that match no site, region or node."""
    places = sites or dict.fromkeys(names.values())
    for field, ends in (("between", rule.between), ("from", rule.source), ("to", rule.target)):
        for end in ends:
            if end not in places and not matching(end, names):
                allowed = ", ".join([*places, *list(names)[:3]])
                text = f"{end!r} matches nothing; expected {allowed}, another node or a glob"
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
                        f"{field} from {way.source} to {way.target} ({way.transport})"
                        f" contradicts network.links[{before}]"
                    )
                    yield Problem(f"network.links[{place}].{field}", text)
                    return


def _fields_by_direction(
    network: NetworkSpec, names: Mapping[str, str]
) -> dict[Way, dict[str, object]]:
    fields_by_direction: dict[Way, dict[str, object]] = {}
    for rule in network.links:
        given = given_of(rule)
        for way in _ways(rule, names) if given else ():
            fields_by_direction.setdefault(way, {}).update(given)
    return fields_by_direction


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
    """Expand globs to node names, and keep region names as they are."""
    found: dict[str, None] = {}
    for text in texts:
        found.update(dict.fromkeys([text] if text in regions else matching(text, names)))
    return list(found)


def nodes_at(texts: Sequence[str], names: Mapping[str, str]) -> tuple[str, ...]:
    """Return the nodes that region names, node names and globs select."""
    selected = [
        name
        for name, region in names.items()
        if any(text == region or matching(text, (name,)) for text in texts)
    ]
    return tuple(selected)


def _wider(way: Way, names: Mapping[str, str]) -> Iterator[Way]:
    """Yield the links that contain this one, widest first, and finally the link itself."""
    source = names.get(way.source, way.source)
    target = names.get(way.target, way.target)
    pairs = ((source, target), (source, way.target), (way.source, target), (way.source, way.target))
    for pair in dict.fromkeys(pairs):
        yield Way(*pair, way.transport)


def given_of(fields: LinkFields) -> dict[str, object]:
    """Return the fields that a rule sets."""
    usual = LinkFields()
    given = {name: getattr(fields, name) for name in FIELDS}
    return {name: value for name, value in given.items() if value != getattr(usual, name)}
