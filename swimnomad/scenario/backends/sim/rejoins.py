"""Makes simulated nodes join their seeds again at an interval, as dskit's `rejoin_interval` does.

Every rejoin is a push/pull with each address that the join addresses resolve to, including the
node's own. Only the nodes whose process exists are resolved. Alertmanager joins only the peers that
it does not list.

Source: grafana/dskit, kv/memberlist/memberlist_client.go, running and joinMembersInBatches;
prometheus/alertmanager v0.25.0, cluster/cluster.go, reconnect and refresh.
"""

import math
import random
from collections.abc import Iterator, Mapping
from functools import partial

from swimnomad.protocol.serf.bounds import MEAN_WAITS
from swimnomad.protocol.serf.node import SerfNode
from swimnomad.protocol.swim.inputs import Join
from swimnomad.scenario.backends.sim.node_cores import TWIN_MARK, NodeCores
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.sim.cluster import SimCluster
from swimnomad.sim.cores import serf_node
from swimnomad.sim.host import Host
from swimnomad.sim.idle_traffic import IdleLoad, Increment, state_bytes
from swimnomad.sim.rest import LONG_WAIT, Calm, Part, Sign, Unrest


class Rejoins(IdleLoad, Part):
    """The rejoins of all nodes of a cluster that has not booted any yet."""

    def __init__(self, cluster: SimCluster, spec: ScenarioCluster, cores: NodeCores) -> None:
        self._cluster, self._world, self._spec, self._cores = cluster, cluster.world, spec, cores
        self._rng = random.Random(f"{self._world.seed}/rejoins")
        self._due: dict[Host, float] = {}
        """The time of each node's next rejoin."""
        self._joining: set[str] = set()
        self._joins_all = bool(spec.rejoin) or spec.definition.rejoins == "all"
        self._world.boot_observers.append(self._on_boot)
        self._world.exit_observers.append(self._joining.discard)

    def _interval(self, host: Host) -> float:
        return float(self._cores.settings_of(host.name).values["reconnect_interval"])

    def _on_boot(self, host: Host) -> None:
        self._due.pop(host, None)
        if self._interval(host) and self._cores.settings_of(host.name).joins:
            self._plan(host, self._world.now + self._rng.random() * self._interval(host))

    def _plan(self, host: Host, due: float) -> None:
        self._due[host] = due
        self._world.schedule.at(due, self._rejoin, host, due)

    def _rejoin(self, host: Host, due: float) -> None:
        if self._due.get(host) != due or not host.is_running:
            return
        world, name, interval = self._world, host.name, self._interval(host)
        if world.jump is not None:
            world.jump.polls.append(partial(self._rejoin, host, due))
            return
        self._plan(host, due + interval * ((world.now - due) // interval + 1))
        if world.now > due or host.is_paused or name in self._joining:
            return
        seeds = self._seeds(name)
        if not (seeds := seeds if self._joins_all else self._missing(host, seeds)):
            return
        self._rng.shuffle(seeds)
        self._joining.add(name)
        targets = self._cluster.join_targets(seeds)
        self._cluster.command(
            name, lambda number: Join(number, targets, False), lambda _: self._joining.discard(name)
        )

    def _seeds(self, name: str) -> list[str]:
        spec, label = self._spec, self._spec.label_of(name)
        return [
            other
            for other, host in self._world.hosts.items()
            if host.is_running
            and not other.endswith(TWIN_MARK)
            and spec.selects(spec.seeds, other)
            and spec.label_of(other) == label
        ]

    @property
    def period(self) -> float:
        return max(map(self._interval, self._rejoining()), default=0.0)

    def _rejoining(self) -> list[Host]:
        return [host for host in self._due if host.is_running and not host.is_paused]

    def unrest(self, calm: Calm) -> Iterator[Unrest]:
        """Report the nodes whose next rejoin can add a member to their list."""
        if hosts := [host for host in self._rejoining() if self._lacks_seed(host, calm)]:
            period, due = self.period, min(self._due[host] for host in hosts)
            due = due if period > LONG_WAIT else -math.inf
            yield Unrest("a rejoin", MEAN_WAITS * period, len(hosts), Sign.MISJUDGED, due)

    def _lacks_seed(self, host: Host, calm: Calm) -> bool:
        hosts = self._world.hosts
        side = next((side for side in calm.sides or () if host.name in side), hosts)
        seeds = (seed for seed in self._seeds(host.name) if seed in side)
        return bool(self._missing(host, [seed for seed in seeds if not hosts[seed].is_paused]))

    def _missing(self, host: Host, seeds: list[str]) -> list[str]:
        """Return the seeds that a node does not list as live."""
        table, specs = serf_node(host.core).swim.table, self._cluster.specs
        entries = {seed: table.get(specs[seed].member_name) for seed in seeds}
        return [seed for seed, entry in entries.items() if not (entry and entry.is_live)]

    def freeze(self, nodes: Mapping[Host, SerfNode]) -> Iterator[Increment]:
        """Yield the requests of each node's rejoins, and its answers to those of all nodes."""
        rejoining = [host for host in nodes if host in self._due and self._joins_all]
        for host, node in nodes.items() if rejoining else ():
            seeds, size = self._seeds(host.name), state_bytes(node)
            clock = host if host in self._due else rejoining[0]
            add = partial(Increment, host, self._due[clock], self._interval(clock))
            requests = len(seeds) * (host in self._due)
            yield add("streams_opened", requests)
            yield add(
                "stream_bytes_sent", size * (requests + len(rejoining) * (host.name in seeds))
            )
