"""The cases that run on both a real program and the simulators. Times are in seconds."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Literal

Figures = dict[str, float]

BYTES, CONNECTIONS, CPU = "bytes per second", "connections per second", "CPU (ms per second)"
UNHEALTHY, RECOVERED = "unhealthy after the start (s)", "healthy after the end (s)"
HALF, MOST, BURST_BYTES = "half delivered (s)", "99% delivered (s)", "bytes per node"

WINDOW = 60
"""The time in which traffic is counted. It is a multiple of every periodic task's interval."""


@dataclass(frozen=True)
class Steady:
    """A pool without faults, whose first node sends `rate` updates of `size` bytes per second."""

    title: str
    product: str
    nodes: int
    settings: Mapping[str, object] = field(default_factory=dict)
    rate: int = 0
    size: int = 200
    keys: Mapping[str, str] = field(default_factory=dict)
    """Further keys of `cluster`, for plain memberlist."""


@dataclass(frozen=True)
class RingFault:
    """A fault among six dskit nodes. It affects the last `affected` of them."""

    title: str
    step: Literal["kill", "pause", "partition", "loss"]
    affected: int = 1
    length: int = 25
    loss_percent: int = 0
    """The loss of the packets that the affected nodes send or receive."""

    product = "dskit"
    nodes = 6
    settings = {"heartbeat_timeout": "15s"}  # noqa: RUF012 - never changed
    aftermath = 45
    """The time after the fault in which entries can recover."""


@dataclass(frozen=True)
class Burst:
    """Silences of `size` bytes that the first of several Alertmanagers gets at once."""

    title: str
    nodes: int
    count: int
    size: int
    latency: float = 0.0
    """The one-way delay. Without any, only CPU time would limit the oversized silences."""
    comment: Literal["random", "prose"] = "random"

    product = "alertmanager"


Case = Steady | RingFault | Burst


def _dskit(nodes: int, **settings: object) -> Steady:
    changes = "".join(f", `{name}: {str(value).lower()}`" for name, value in settings.items())
    return Steady(f"{nodes} dskit nodes{changes}", "dskit", nodes, settings)


CASES: dict[str, Case] = {
    "dskit-6": _dskit(6),
    "dskit-12": _dskit(12),
    "dskit-30": _dskit(30),
    "dskit-slow": _dskit(12, gossip_interval="1s", gossip_nodes=2, retransmit_factor=2),
    "dskit-tokens": _dskit(12, num_tokens=512, heartbeat_period="15s", compression_enabled=False),
    "dskit-rejoin": _dskit(10, rejoin_interval="10s"),
    "kill": RingFault("one node killed for 25 s", "kill"),
    "pause": RingFault("one node paused for 25 s", "pause"),
    "partition": RingFault("partition of 4 and 2 for 25 s", "partition", affected=2),
    "loss": RingFault("80% loss at one node for 60 s", "loss", length=60, loss_percent=80),
    "silences": Burst("500 silences of 250 bytes, 4 nodes", 4, 500, 250),
    "silences-prose": Burst("… with comments in prose", 4, 500, 250, comment="prose"),
    "oversized": Burst("100 silences of 1,000 bytes, 4 nodes, 50 ms apart", 4, 100, 1000, 0.05),
    "oversized-prose": Burst("… with comments in prose", 4, 100, 1000, 0.05, "prose"),
    "alertmanager": Steady("4 Alertmanagers", "alertmanager", 4),
    "alertmanager-load": Steady("… with 10 silences per second", "alertmanager", 4, rate=10),
    "serf": Steady("12 Serf agents", "serf", 12),
    "serf-load": Steady("… with 2 events per second", "serf", 12, rate=2),
    "serf-saturated": Steady("… with 12 events per second", "serf", 12, rate=12),
    "consul": Steady("6 Consul agents", "consul", 6),
    "consul-load": Steady("… with 2 events per second", "consul", 6, rate=2),
    "memberlist": Steady("12 members of memberlist", "memberlist", 12),
    "memberlist-load": Steady("… with 50 updates per second", "memberlist", 12, rate=50),
    "memberlist-state": Steady(
        "… with a state of 1 MB", "memberlist", 12, keys={"state": "1000000B"}
    ),
    "memberlist-rejoin": Steady(
        "30 members with 300 bytes of metadata that rejoin all others every 10 s",
        "memberlist",
        30,
        keys={"metadata": "300B", "rejoin": "10s"},
    ),
}
