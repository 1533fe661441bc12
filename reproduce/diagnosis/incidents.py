"""Random incidents with a known cause, and the logs that an operator would collect afterwards."""

import random
from collections.abc import Callable
from datetime import datetime, timedelta
from typing import Literal, cast

from reproduce.diagnosis.cluster import TWIN, LoggingCluster
from reproduce.diagnosis.scoring import HEALTHY, Incident
from swimnomad.base.faults import LinkFault
from swimnomad.base.latency import Latency
from swimnomad.products.catalog import product_named
from swimnomad.protocol.swim.inputs import Leave
from swimnomad.sim.converged import converge
from swimnomad.sim.host_faults import starve
from swimnomad.sim.network import Link

SIZE_MIN, SIZE_MAX = 3, 200
JOINING_MAX = 30
"""Larger clusters start converged, which is faster. Their logs are excerpts without the start."""
BACKGROUND_LOSS = (0.0, 0.005, 0.01, 0.03)
NEWCOMER = "node-0"


class _Trial:
    """One incident. Each fault is a method that returns the nodes at fault."""

    def __init__(self, seed: int, size_max: int) -> None:
        self.rng = rng = random.Random(f"{seed}/incident")
        # Half of the clusters have at most 10 nodes, and a tenth more than 100.
        self.size = round(SIZE_MIN * (size_max / SIZE_MIN) ** (rng.random() ** 1.7))
        product = product_named(rng.choice(("consul", "consul", "serf", "nomad")))
        self.interval = cast(float, product.values()["probe_interval"])
        self.cluster = LoggingCluster(str(seed), product)
        self.world = self.cluster.world
        self.world.network.default_link = Link(loss=rng.choice(BACKGROUND_LOSS))
        self.names = [f"node-{number}" for number in range(1, self.size + 1)]
        self.seed_node, self.victim, self.bystander = rng.sample(self.names, 3)
        self.has_start = self.size <= JOINING_MAX and rng.random() < 0.6

    def boot(self) -> None:
        for name in self.names:
            is_joining = self.has_start and name != self.names[0]
            self.cluster.add(name, *self.names[:is_joining])
            self.world.run_for(0.1 * self.has_start)
        if not self.has_start:
            converge(self.world.hosts.values())
            self.cluster.lines.clear()
        self.wait(35 if self.has_start else 1, 40 if self.has_start else 5)

    def wait(self, least: float, most: float) -> None:
        """Run for a random number of probe intervals."""
        self.world.run_for(self.rng.uniform(least, most) * self.interval)

    def restart(self, name: str, *, new_address: bool = False) -> None:
        self.cluster.restart(name, same_data=True, new_address=new_address, join=[self.seed_node])

    def graceful_restart(self) -> None:
        self.cluster.logs.note_leave([self.bystander])
        self.cluster.command(self.bystander, Leave)
        self.wait(8, 10)
        self.cluster.stop(self.bystander)
        self.wait(1, 10)
        self.restart(self.bystander, new_address=self.rng.random() < 0.3)
        self.wait(5, 20)

    def link_fault(self, nodes: list[str], least: float, most: float, *faults: LinkFault) -> None:
        for node in nodes:
            for number, fault in enumerate(faults):
                self.world.set_fault(node, str(number), fault)
        self.wait(least, most)
        if self.rng.random() < 0.75:
            self.world.heal()

    def healthy(self) -> list[str]:
        self.graceful_restart()
        return []

    def crash(self) -> list[str]:
        if self.rng.random() < 0.4:  # The host dies too, so nothing refuses connections.
            self.world.set_fault(self.victim, "down", LinkFault(blocked=True))
        self.cluster.kill(self.victim)
        self.wait(5, 40)
        if self.rng.random() < 0.4:
            self.world.heal()
            self.restart(self.victim)
        return [self.victim]

    def pause(self) -> list[str]:
        host = self.cluster.host(self.victim)
        if self.rng.random() < 0.3:
            starve(host, Latency("uniform", 0.0, self.rng.uniform(1.5, 4) * self.interval))
            self.wait(20, 60)
            host.feed()
            return [self.victim]
        for _ in range(self.rng.randint(1, 3)):
            host.pause()
            self.wait(3, 20)
            host.resume()
            self.wait(5, 20)
        return [self.victim]

    def udp_blocked(self) -> list[str]:
        direction: Literal["both", "in", "out"] = self.rng.choice(("both", "both", "in", "out"))
        fault = LinkFault(blocked=True, transport="udp", direction=direction)
        self.link_fault([self.victim], 20, 60, fault)
        return [self.victim]

    def inbound_blocked(self) -> list[str]:
        self.link_fault([self.victim], 20, 60, LinkFault(blocked=True, direction="in"))
        return [self.victim]

    def packet_loss(self) -> list[str]:
        loss = self.rng.uniform(0.25, 0.6)
        faults = [LinkFault(loss=loss, transport="udp"), LinkFault(loss=loss, transport="tcp")]
        self.link_fault([self.victim], 40, 90, *faults[: self.rng.randint(1, 2)])
        return [self.victim]

    def partition(self) -> list[str]:
        side = self.rng.sample(self.names, self.rng.randint(1, (self.size - 1) // 2))
        others = [self.cluster.host(name).address.host for name in self.names if name not in side]
        self.link_fault(side, 15, 40, LinkFault(hosts=tuple(others), blocked=True))
        return side

    def cluster_wide(self) -> list[str]:
        if self.rng.random() < 0.5:
            self.link_fault(self.names, 5, 25, LinkFault(blocked=True))
        else:
            loss = LinkFault(loss=self.rng.uniform(0.15, 0.4), direction="in", transport="udp")
            self.link_fault(self.names, 30, 60, loss)
        return []

    def name_conflict(self) -> list[str]:
        self.cluster.add(self.victim + TWIN, self.seed_node)
        self.wait(10, 30)
        return [self.victim]

    def address_change(self) -> list[str]:
        self.cluster.kill(self.victim)
        self.wait(1, 45)
        self.restart(self.victim, new_address=True)
        self.wait(10, 40)
        return [self.victim]

    def bad_advertise_address(self) -> list[str]:
        address = self.rng.choice(("172.17.0.2", "127.0.0.1", "0.0.0.0", "192.168.7.20"))
        self.cluster.advertised[NEWCOMER] = address
        self.cluster.add(NEWCOMER, self.seed_node)
        self.wait(20, 60)
        return [NEWCOMER]

    def wrong_key(self) -> list[str]:
        key = self.rng.choice((b"another key 16 B", None))
        if self.rng.random() < 0.5:
            self.cluster.keys[NEWCOMER] = key
            self.cluster.add(NEWCOMER, self.seed_node, self.bystander)
            return [NEWCOMER]
        self.cluster.keys[self.victim] = key
        self.cluster.kill(self.victim)
        self.wait(1, 10)
        self.restart(self.victim)
        return [self.victim]

    def foreign_cluster(self) -> list[str]:
        """Start a node at the address of a member of another cluster that has just died."""
        others = [f"other-{number}" for number in range(1, self.rng.randint(4, 7))]
        if self.rng.random() < 0.5:
            self.cluster.labels = dict.fromkeys(others, "other")
        for name in others:
            self.cluster.add(name)
        converge(map(self.cluster.host, others))
        self.cluster.add(NEWCOMER)
        self.cluster.kill(NEWCOMER)
        del self.cluster.lines[NEWCOMER]
        self.cluster.kill(others[0])
        self.cluster.host(NEWCOMER).move(self.cluster.host(others[0]).address)
        self.cluster.restart(NEWCOMER, same_data=False, new_address=False, join=[self.seed_node])
        self.wait(10, 30)
        return [NEWCOMER]

    def collect(self) -> dict[str, str]:
        """Return the logs of 50% to 100% of the nodes, each with its own clock error."""
        rng = self.rng
        nodes = [name for name in self.world.hosts if name.startswith("node-")]
        kept = rng.sample(nodes, round(len(nodes) * min(rng.uniform(0.5, 1.2), 1.0)))
        has_debug, skew_max = rng.random() < 0.3, rng.choice((0.05, 0.5, 2.0, 30.0))
        texts = {}
        for node in sorted(kept):
            skew = timedelta(
                seconds=rng.uniform(-1, 1) * (skew_max if rng.random() < 0.3 else 0.05)
            )
            lines = [one for one in self.cluster.lines[node] if has_debug or "[DEBUG]" not in one]
            if lines:
                texts[f"{node}.log"] = "".join(f"{_shifted(line, skew)}\n" for line in lines)
        return texts


def _shifted(line: str, skew: timedelta) -> str:
    if not line[0].isdigit():
        return line
    stamp, _, rest = line.partition("Z ")
    return f"{(datetime.fromisoformat(stamp) + skew).isoformat(timespec='milliseconds')}Z {rest}"


FAULTS: dict[str, Callable[[_Trial], list[str]]] = {
    "crash": _Trial.crash,
    "pause": _Trial.pause,
    "udp-blocked": _Trial.udp_blocked,
    "inbound-blocked": _Trial.inbound_blocked,
    "packet-loss": _Trial.packet_loss,
    "partition": _Trial.partition,
    "cluster-wide": _Trial.cluster_wide,
    "name-conflict": _Trial.name_conflict,
    "address-change": _Trial.address_change,
    "bad-advertise-address": _Trial.bad_advertise_address,
    "wrong-key": _Trial.wrong_key,
    "foreign-cluster": _Trial.foreign_cluster,
    HEALTHY: _Trial.healthy,
}


def simulate(seed: int, size_max: int = SIZE_MAX) -> Incident:
    """Simulate the incident with this seed. Consecutive seeds take the causes in turn."""
    cause = list(FAULTS)[seed % len(FAULTS)]
    trial = _Trial(seed, size_max)
    if cause == "wrong-key":
        trial.cluster.default_key = b"the cluster's 16"
    trial.boot()
    if trial.rng.random() < 0.2:
        trial.graceful_restart()
    nodes = FAULTS[cause](trial)
    trial.wait(15, 40)
    title = f"seed {seed}, {trial.size} nodes, {trial.cluster.product.name}"
    texts = trial.collect()
    addresses = {f"{node}.global": trial.cluster.host(node).address.host for node in nodes}
    return Incident(title, cause, tuple(addresses), texts, addresses).with_logs(texts)
