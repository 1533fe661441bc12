"""The process of `cluster up --on sim`. `clusters/places/local/simulated.py` controls it."""

import gc
import secrets
import signal
import sys
from functools import partial
from pathlib import Path

import msgspec
import trio
from starlette.requests import Request
from starlette.responses import Response
from starlette.types import Receive, Scope, Send

from swimnomad.base.faults import LinkFault
from swimnomad.base.names import OUTSIDE, Address
from swimnomad.base.unicode import encodable
from swimnomad.errors import SwimnomadError
from swimnomad.features.api.sim.agent import SimAgent
from swimnomad.features.api.sim.services import HostFaults
from swimnomad.live.cluster.control import (
    TOKEN_HEADER,
    Command,
    ControlPort,
    ReadFaults,
    ReadStatus,
    SetLinks,
    SignalNode,
    SignalNodes,
    SimulatedTime,
    SimulatorStatus,
    write_control_port,
)
from swimnomad.live.cluster.spec import ClusterSpec, read_spec
from swimnomad.live.http.serve import serve
from swimnomad.live.runtime.nurseries import plain_nursery
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.blocks import AclConfig, GossipConfig
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.sim.collector import collect_in_short_pauses
from swimnomad.tools.pacing import SLICE
from swimnomad.tools.served.cluster import ServedCluster
from swimnomad.tools.served.crashes import Crashes
from swimnomad.tools.served.description import (
    check_description,
    parse_description,
    with_short_names,
)
from swimnomad.tools.served.gossip.options import PortOptions
from swimnomad.tools.served.log_files import LogFiles

COLLECTION_INTERVAL = 10.0
COLLECTION_GROWTH = 1.03
"""The factor by which memory must have grown for a full garbage collection."""


class Control:
    """The ASGI application for the commands of `live/cluster/control.py`.

    Any local user can reach its port, so a request needs the token, which only the owner can read.
    """

    def __init__(self, cluster: ServedCluster, logs: LogFiles, crashes: Crashes) -> None:
        self.token = secrets.token_urlsafe(16)
        self._cluster, self._logs, self._crashes = cluster, logs, crashes
        self._links: set[tuple[str, str]] = set()
        """The node and the name of each fault from the latest `SetLinks`."""

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        request = Request(scope, receive)
        response = Response("missing or invalid token", 403)
        given = request.headers.get(TOKEN_HEADER, "")
        if secrets.compare_digest(given.encode(), self.token.encode()):
            try:
                command = msgspec.json.decode(await request.body(), type=Command)
                response = Response(msgspec.json.encode(encodable(await self._execute(command))))
            except (SwimnomadError, msgspec.DecodeError) as error:
                response = Response(str(error), 400)
        await response(scope, receive, send)

    async def _execute(self, command: Command) -> object:
        cluster = self._cluster
        match command:
            case ReadStatus():
                await self._logs.flush()  # The caller may read them next.
                return self._status(command)
            case ReadFaults():
                hosts = map(cluster.backend.host, cluster.names)
                return {host.name: self._api_faults(host.name) for host in hosts if host.is_running}
            case SignalNodes():
                return await self._signal_nodes(command)
            case SetLinks():
                self._set_links(command)
        return None

    async def _signal_nodes(self, command: SignalNodes) -> int:
        start = slice_start = trio.current_time()
        for count, one in enumerate(command.signals, 1):
            self._signal(one)
            now = trio.current_time()
            if command.time_limit is not None and now - start >= command.time_limit:
                return len(command.signals) - count
            # Real peers are waiting for replies, but each yield can cost a slice of simulation.
            if now - slice_start >= SLICE:
                await trio.lowlevel.checkpoint()
                slice_start = trio.current_time()
        return 0

    def _signal(self, sent: SignalNode) -> None:
        cluster = self._cluster
        if sent.action != "start":
            getattr(cluster, sent.action)(sent.node)
        elif sent.node in cluster.names:
            cluster.start(sent.node, sent.host, joins=sent.joins)
        else:
            cluster.add(sent.node, sent.host, is_client=sent.is_client, joins=sent.joins)

    def _status(self, command: ReadStatus) -> SimulatorStatus:
        cluster, pacer = self._cluster, self._cluster.pacer
        conditions = {name: cluster.condition(name) for name in cluster.names}
        alive_seen = {
            name: core.serf.table.alive_count
            for name in (cluster.names if command.counts_members else ())
            if conditions[name] == "running" and (core := cluster.backend.cluster.core(name))
        }
        clock = SimulatedTime(
            seconds=round(cluster.backend.now, 3),
            speed=cluster.speed,
            actual_speed=round(cluster.speed * max(1 - pacer.lag, 0), 3),
            is_behind=pacer.is_behind,
            behind_seconds=round(pacer.dropped * cluster.speed, 3),
        )
        return SimulatorStatus(
            conditions,
            alive_seen,
            clock,
            cluster.backend.outside(),
            crashes=self._crashes.reasons,
            shed_requests=cluster.listeners.shed,
        )

    def _faults_of(self, name: str) -> HostFaults:
        backend = self._cluster.backend
        table = backend.outside_faults if name == OUTSIDE else backend.host(name).faults
        return HostFaults(backend.world, name, table)

    def _api_faults(self, node: str) -> dict[str, LinkFault]:
        faults = self._faults_of(node).list_faults()
        return {name: fault for name, fault in faults.items() if (node, name) not in self._links}

    def _set_links(self, command: SetLinks) -> None:
        links = {(node, rule.name): rule.fault for rule in command.rules for node in rule.nodes}
        for node, name in self._links - links.keys():
            self._faults_of(node).clear_faults(name)
        self._links = set(links)
        for (node, name), fault in links.items():
            if self._faults_of(node).list_faults().get(name) != fault:
                self._faults_of(node).set_fault(name, fault)


def _configure(spec: ClusterSpec, config: AgentConfig) -> AgentConfig:
    acl = config.acl if spec.open_acls else AclConfig()
    gossip = GossipConfig(allow_faults=spec.allow_faults)
    return msgspec.structs.replace(config, acl=acl, gossip=gossip)


async def _collect_garbage(cluster: ServedCluster) -> None:
    """Free ended connections and processes. They are cycles that only a full collection finds."""
    gc.freeze()  # Scanning the nodes as they started would make each pause much longer.
    blocks = sys.getallocatedblocks()
    while True:
        await trio.sleep(COLLECTION_INTERVAL)
        has_grown = sys.getallocatedblocks() > blocks * COLLECTION_GROWTH
        if has_grown and not cluster.backend.admission.admitted:  # A real peer would notice.
            gc.collect()
            blocks = sys.getallocatedblocks()


def _scenario_of(spec: ClusterSpec) -> Scenario:
    scenario = parse_description(spec.scenario)
    cluster = scenario.cluster if spec.names else with_short_names(scenario.cluster)
    scenario = msgspec.structs.replace(scenario, cluster=cluster, has_outside=spec.speed == 1)
    check_description(scenario, "sim")
    return scenario


async def _serve(directory: Path) -> None:
    spec = read_spec(directory)
    assert spec.speed is not None
    ports = PortOptions(spec.base, spec.join, dict(spec.tags))
    cluster = ServedCluster(_scenario_of(spec), ports, spec.speed, partial(_configure, spec))
    logs, crashes = LogFiles(directory), Crashes(cluster)

    def on_boot(agent: SimAgent) -> None:
        logs.follow(agent)
        crashes.follow(agent)

    cluster.on_boot = on_boot
    control = Control(cluster, logs, crashes)
    async with cluster.running(), plain_nursery() as nursery:
        nursery.start_soon(logs.keep_flushing)
        nursery.start_soon(_collect_garbage, cluster)
        await cluster.join()
        # All local users have the same address, so a limit per client could lock out the owner.
        listen = partial(
            serve,
            control,
            Address(spec.base, 0),
            shutdown_trigger=trio.sleep_forever,
            connections_max=0,
        )
        address: Address = await nursery.start(listen)
        with trio.open_signal_receiver(signal.SIGTERM, signal.SIGINT) as signals:
            write_control_port(directory, ControlPort(address, control.token))
            await anext(signals)
        await logs.flush()
        nursery.cancel_scope.cancel()


if __name__ == "__main__":
    try:
        collect_in_short_pauses()
        trio.run(_serve, Path(sys.argv[1]))
    except SwimnomadError as failure:
        sys.exit(str(failure))
