"""What a summary says about the traffic of a run without faults, or with updates."""

from collections.abc import Iterator

from swimnomad.base.prose import plural
from swimnomad.protocol.gossip_settings import gossip_settings
from swimnomad.protocol.swim.pushpull import push_pull_interval
from swimnomad.scenario.facts.facts import Facts
from swimnomad.scenario.results.executed import ObservedRun
from swimnomad.scenario.results.result import Load, MtuTraffic
from swimnomad.scenario.results.topics import ITEMS_MAX, Clauses, Topic
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.network import NetworkSpec
from swimnomad.scenario.spec.units import show_fraction, show_seconds

CONNECTIONS_SHOWN_MIN = 0.1
"""The rate from which a summary mentions connections. Push/pulls alone need fewer."""
MONTH = 30 * 86_400.0


def rates(run: ObservedRun) -> Clauses:
    """Describe the mean traffic per node and second."""
    if (load := _load(run)) is None:
        return
    amount = f"{_rounded(load.bytes)} bytes"
    if load.messages is not None:
        amount = f"{_rounded(load.messages)} packets and {amount}"
    yield Topic.TRAFFIC, f"each node sent {amount} of gossip per second"
    # With the bytes of its heartbeats, the ring has a finer split.
    if load.stream_bytes and not load.update_bytes:
        fraction = load.stream_bytes / load.bytes
        state = f"{show_fraction(fraction)} of the bytes were push/pulls and rejoins"
        yield Topic.COSTS, f"by cause, {state}, and {show_fraction(1 - fraction)} probes and gossip"
    if (load.connections or 0.0) >= CONNECTIONS_SHOWN_MIN:
        connections = _rounded(load.connections or 0.0)
        yield Topic.COSTS, f"each node opened {connections} TCP connections per second"
    if load.cross_zone_bytes:
        # The mean leaves out the nodes that have restarted, but they send as much.
        nodes = max(load.nodes, len(run.facts.nodes.with_life("running")))
        total = load.cross_zone_bytes * nodes * MONTH
        monthly = f"{_rounded(total / 1e12)} TB" if total >= 1e12 else f"{_rounded(total / 1e9)} GB"
        sent = f"each node sent {_rounded(load.cross_zone_bytes)} bytes per second to other zones"
        yield Topic.COSTS, f"{sent}, or {monthly} in 30 days for all {nodes:,} together"
    if load.cpu:
        yield (
            Topic.COSTS,
            f"gossip takes about {show_fraction(float(f'{load.cpu:.1g}'))} of a CPU core",
        )


def notes(run: ObservedRun) -> Iterator[str]:
    """Yield sentences on how the figure differs from a real cluster's steady traffic."""
    if _load(run) is None:
        return
    cluster = run.scenario.cluster
    is_stand_in = not (cluster.program or capabilities(run.result.backend).is_simulated)
    lacks_coordinates = is_stand_in and cluster.added_probe_bytes > 0
    omitted = " and Serf's coordinates (130 bytes per ack)" if lacks_coordinates else ""
    has_joins = cluster.start == "empty" and not run.scenario.settle
    joins = ", and includes the initial joins" if has_joins else ""
    omitted += f" and {data}" if (data := cluster.definition.app_gossip) else ""
    yield f"Traffic excludes packet headers{omitted}{joins}."
    swim = gossip_settings(cluster.profile, cluster.scale, cluster.settings)
    interval = push_pull_interval(swim.push_pull_interval, run.result.nodes)
    # A node that has just booted waits for one to two intervals.
    if cluster.start == "empty" and run.now < 2 * interval:
        yield (
            f"The run was too short to measure the state sync every {show_seconds(interval)}; "
            "set `start: converged` or a longer `duration`."
        )


def _load(run: ObservedRun) -> Load | None:
    result = run.result
    if run.facts.queues.has_load or (result.load and result.load.update_bytes):
        return result.load
    if run.steps or (
        run.scenario.cluster.runs_own_code and capabilities(result.backend).is_simulated
    ):
        return None
    if result.load or not result.bytes or not run.now:
        return result.load
    node_seconds = result.nodes * run.now
    messages = None if result.messages is None else result.messages / node_seconds
    return Load(result.nodes, messages, result.bytes / node_seconds)


def _rounded(number: float) -> str:
    """Format a number with three significant digits, and without an exponent."""
    return f"{float(f'{number:.3g}'):,.12g}"


def mtu_traffic(network: NetworkSpec, facts: Facts) -> tuple[MtuTraffic, ...]:
    """Return the UDP packets on the links with each MTU."""
    mtus = sorted({one.mtu for one in (network, *network.links) if one.mtu})
    if facts.messages.mtu_counts is None:
        return tuple(MtuTraffic(mtu) for mtu in mtus)
    return tuple(
        MtuTraffic(mtu, counts.packets, counts.largest, counts.dropped)
        if (counts := facts.messages.mtu_counts.get(mtu))
        else MtuTraffic(mtu, packets=0, dropped=0)
        for mtu in mtus
    )


def mtu_drops(run: ObservedRun) -> Clauses:
    """Describe what each MTU dropped."""
    for traffic in run.result.mtu[:ITEMS_MAX]:
        yield Topic.DELIVERY, _describe_mtu(traffic)


def _describe_mtu(traffic: MtuTraffic) -> str:
    """Describe what one MTU did to the UDP packets on its links."""
    mtu = f"the MTU of {traffic.mtu_bytes:,} bytes"
    if traffic.packets is None:
        return f"packets that exceeded {mtu} are counted only on sim"
    if not traffic.packets:
        return f"{mtu} had no effect, since no UDP packet crossed its links"
    dropped = f"{traffic.dropped:,}" if traffic.dropped else "none"
    largest = f"the largest had {traffic.largest_packet_bytes:,} bytes with headers"
    return f"{mtu} dropped {dropped} of {plural(traffic.packets, 'UDP packet')} ({largest})"
