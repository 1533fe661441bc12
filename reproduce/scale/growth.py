"""The table of cost and detection from ten to a million members, on the model."""

from collections.abc import Iterator, Sequence
from statistics import median

from swimnomad.protocol.serf.config import SerfConfig
from swimnomad.protocol.swim.broadcasts import retransmit_limit
from swimnomad.protocol.swim.config import SwimConfig
from swimnomad.protocol.swim.pushpull import push_pull_interval
from swimnomad.scenario.backends.model.sizes import message_sizes
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.network import NetworkSpec
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.sim.model.cluster import ModelCluster
from swimnomad.sim.model.crash import crash_one
from swimnomad.sim.model.loops.kinds import ALIVE_MESSAGE

SIZES = ((10, 50), (100, 50), (1_000, 50), (5_000, 20), (10_000, 20), (66_000, 10), (10**6, 5))
"""Members and seeds."""
HEADINGS = (
    *("Members", "Seeds", "First failure event", "Detected by all", "Idle traffic per member"),
    *("Push/pull size", "Maximum joins per second"),
)
LAN = SwimConfig(name="any")


def growth_lines(sizes: Sequence[tuple[int, int]] = SIZES) -> Iterator[str]:
    """Markdown."""
    yield f"| {' | '.join(HEADINGS)} |"
    yield "|---" * len(HEADINGS) + "|"
    for members, seeds in sizes:
        yield f"| {members:,} | {seeds} | {' | '.join(_cells(members, seeds))} |"


def _cells(members: int, seeds: int) -> Iterator[str]:
    scenario = Scenario("growth", "", ScenarioCluster(nodes=members), NetworkSpec(), (), ())
    sizes = message_sizes(scenario, is_compressed=True)
    clusters = (
        ModelCluster(members, SerfConfig(swim=LAN), seed, sizes=sizes) for seed in range(seeds)
    )
    crashes = list(map(crash_one, clusters))
    yield f"{median(one.first for one in crashes):.1f} s"
    yield f"{median(one.last for one in crashes):.1f} s"
    # In one interval every member begins exactly one push/pull.
    quiet = ModelCluster(members, SerfConfig(swim=LAN), 0, sizes=sizes)
    quiet.run_until(push_pull_interval(LAN.push_pull_interval, members))
    yield f"{quiet.state.bytes / members / quiet.now / 1000:,.2f} kB/s"
    yield f"{members * sizes.record / 1000:,.0f} kB"
    datagrams = LAN.gossip_nodes / LAN.gossip_interval + 2 / LAN.probe_interval
    room = datagrams * (LAN.packet_bytes_max // sizes.gossip[ALIVE_MESSAGE])
    yield f"{room / retransmit_limit(LAN.retransmit_mult, members):.1f}"
