"""The `sim` backend of a cluster whose nodes run the user's code."""

import random
import re
from collections.abc import Sequence
from functools import cached_property, partial

from swimnomad.base.values import Value
from swimnomad.features.apps.facts import AppSimulated, AppTimingsSet
from swimnomad.features.apps.sim.net.messages import Connect, SendPacket, Write
from swimnomad.features.apps.sim.turns import Exit, Log
from swimnomad.protocol.cluster_events import ViewChanged
from swimnomad.protocol.serf.bounds import bound_of
from swimnomad.scenario.backends.sim.backend import SimBackend
from swimnomad.scenario.backends.sim.operations import run_until
from swimnomad.scenario.running.repeatability import CONNECTED, LOGGED, SENT_TCP, SENT_UDP, Trace
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.sim.cluster import GossipCore, NodeSpec, SimCluster
from swimnomad.sim.traffic import Traffic
lazy from swimnomad.features.apps.processes.application import Application
lazy from swimnomad.features.apps.processes.choice import application_of
lazy from swimnomad.features.apps.processes.cluster import AppCluster
lazy from swimnomad.features.apps.processes.hosting import AppOutputs, Processes
lazy from swimnomad.scenario.backends.shared.quiet_period import ObservedGossip, OwnCode
lazy from swimnomad.scenario.backends.sim.socket_messages import SocketMessages
lazy from swimnomad.scenario.backends.sim.watch import SimWatch

START_UP_MAX = 1.0
"""Seconds for which the next node waits while a program that has just started is computing."""
_TLS_RECORD = re.compile(rb"[\x14-\x17]\x03[\x01-\x04]")


class ProcessBackend(SimBackend):
    """Base class for the backends on which some nodes run the user's code; see `HasProcesses`."""

    app: Application | None = None
    processes: Processes

    @classmethod
    def is_needed(cls, cluster: ScenarioCluster) -> bool:
        return False

    @cached_property
    def _app_traffic(self) -> Traffic:
        return Traffic()

    def _application(self) -> Application:
        self.app = self.app or application_of(self.spec)
        return self.app

    def _outputs(self) -> AppOutputs:
        on_effect = partial(_trace_effect, self._trace) if self._trace else None
        return AppOutputs(self._app_traffic, self._logs, on_effect)

    def _make_watch(self) -> SimWatch:
        sockets = SocketMessages(self.facts.faults)
        self.stream.listen(ViewChanged, sockets.observe)
        return SimWatch(
            self.world, self.stream, self._names, self._app_traffic, sockets, self.queues
        )

    async def close(self) -> None:
        await super().close()
        if self.app is not None:
            self.app.close()

    def report_counters(self) -> None:
        super().report_counters()
        sent = self._app_traffic
        self.stream.emit(AppSimulated(self.now, sent.sendings, sent.bytes_sent))


class AppBackend(ProcessBackend):
    """Runs a function or a command on each node, which starts and stops its own member."""

    cluster: AppCluster

    @classmethod
    def is_needed(cls, cluster: ScenarioCluster) -> bool:
        return cluster.runs_own_code

    def _make_cluster(self, cluster: ScenarioCluster) -> SimCluster:
        self.processes = nodes = AppCluster(
            self.world,
            self._core_factory,
            self._application(),
            self.cores.program_of,
            self.stream,
            self._names,
            self._outputs(),
        )
        nodes.add_hosts(cluster.node_regions.items())
        return nodes

    def _make_core(self, spec: NodeSpec, rng: random.Random) -> GossipCore:
        core = super()._make_core(spec, rng)
        if spec.serf is not None and bound_of(core.serf.config, 1) != self.spec.bound(1):
            self.stream.emit(AppTimingsSet(self.now))
        return core

    def _add_parts(self, cluster: ScenarioCluster) -> None:
        super()._add_parts(cluster)
        if cluster.has_own_protocol:
            self.parts.append(ObservedGossip(self, self.facts, cluster))
        self.parts.append(OwnCode(self, self.facts, cluster))

    def _start_rejoins(self, cluster: ScenarioCluster) -> None:
        """Start none, because the user's code decides when to join."""

    async def _boot_nodes(self, cluster: ScenarioCluster) -> None:
        """Boot the nodes in turn, whatever `start` says, and the test programs last."""
        regions = cluster.node_regions
        names = sorted(regions, key=self.facts.nodes.tools.__contains__)
        await self._boot_in_turn({name: regions[name] for name in names})

    async def _wait_for_boot(self, name: str) -> None:
        await super()._wait_for_boot(name)
        if self.spec.runs_commands:  # As on hosts, the next node finds this one ready.
            await run_until(self.now + START_UP_MAX, partial(self.cluster.is_busy, name))

    def _rename(self, name: str, member_name: str) -> None:
        """Do nothing, because a member gets its name when the user's code starts it."""

    def _looks_ahead(self, name: str, *, same_data: bool) -> bool:
        return False

    def _stop(self, names: Sequence[str]) -> None:
        """Do nothing, because an application stops by itself."""

    def api_name_of(self, name: str) -> str:
        return name if self.spec.has_own_protocol else super().api_name_of(name)


def _trace_effect(trace: Trace, time: float, node: str, effect: Value) -> None:
    """Record an effect, if it can be seen from outside its process."""
    match effect:
        case Write(data=data) if _TLS_RECORD.match(data):  # OpenSSL does not follow the seed.
            verb, content = SENT_TCP, b"(TLS)"
        case Write(data=data):
            verb, content = SENT_TCP, data
        case SendPacket(data=data):
            verb, content = SENT_UDP, data
        case Connect(to=to):
            verb, content = CONNECTED, str(to).encode()
        case Log(text=text):
            verb, content = LOGGED, text.encode(errors="replace")
        case Exit(status):
            verb, content = "exited with", str(status).encode()
        case _:
            return
    trace.add(time, node, verb, content)
