"""The `Agent` facade of simulated nodes, and the configuration and node records that it shows."""

from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager
from functools import lru_cache
from typing import Final, cast

import msgspec
from msgspec.structs import replace

from swimnomad.base import hcl
from swimnomad.base.names import Address
from swimnomad.features.api.sim.machine import MACHINE
from swimnomad.nomad.agent import Agent, HealthPart
from swimnomad.nomad.api.agents import AgentHost, AgentMonitor, AgentProfile
from swimnomad.nomad.api.events import Streamed
from swimnomad.nomad.api.fields import NANOSECONDS
from swimnomad.nomad.api.nodes import Node
from swimnomad.nomad.api.operations import Request
from swimnomad.nomad.api.status import RegionList, StatusMembers
from swimnomad.nomad.client.node_map import NodeIdentity, make_node
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.blocks import ClientConfig, GossipConfig
from swimnomad.nomad.config.load import build_config
from swimnomad.nomad.config.settings import read_settings
from swimnomad.nomad.interfaces.failures import coded
from swimnomad.nomad.interfaces.node_links import NodeLink
from swimnomad.nomad.interfaces.remote import Pieces, RemoteStreamFailed
from swimnomad.nomad.process.leaving import LeaveStep
from swimnomad.nomad.requests.monitor import own_log
from swimnomad.nomad.requests.status import members_of
from swimnomad.nomad.state.records import computed_class
from swimnomad.protocol.swim.events import LeaveFinished
from swimnomad.protocol.swim.inputs import Leave
from swimnomad.scenario.spec.agent_config import agent_settings
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.node_settings import NodeSettings
from swimnomad.sim.host import Host

NO_RAFT: Final = "this simulated node only gossips, and the request needs Raft or RPC"


class SimFacade(Agent):
    """The facade of a simulated server or client."""

    has_process = False


class GossipFacade(SimFacade):
    """The facade of a simulated node without Raft and RPC."""

    regions: Callable[[], Sequence[str]]
    """Returns the regions that the node knows, sorted."""

    async def ask[Reply](self, request: Request[Reply], link: NodeLink | None = None) -> Reply:
        match request:
            case StatusMembers():
                return cast(Reply, members_of(self.config, self.require_server()))
            case RegionList():
                return cast(Reply, tuple(self.regions()))
            case AgentProfile():
                return cast(Reply, await self.profile_process(request))
            case AgentHost():
                await self._services.host_facts()  # Raises the more useful reason.
            case _:
                pass
        raise coded(501, NO_RAFT)

    @asynccontextmanager
    async def monitor(self, request: Streamed) -> AsyncIterator[Pieces]:
        if not isinstance(request, AgentMonitor) or request.server_id or request.node_id:
            raise RemoteStreamFailed(NO_RAFT, code=501)
        with self.monitors.one_more():
            async with own_log(self._services, request) as pieces:
                yield pieces

    async def _server_health(self, region: str, stale: bool, voter: bool) -> HealthPart:
        raise coded(501, NO_RAFT)

    async def leave(self) -> bool:
        await self._services.begin_leave_step(LeaveStep.RECORD)
        event = await self._services.execute(Leave)
        assert isinstance(event, LeaveFinished)
        self._services.request_stop(leave=False)
        return event.heard


def server_config(
    cluster: ScenarioCluster, host: Host, settings: NodeSettings, expect: int
) -> AgentConfig:
    """Return the configuration that a real server with these settings would have."""
    # The gossip core has its settings already, and some exist only in the simulator.
    config = _parsed(msgspec.json.encode({**agent_settings(cluster, settings), "gossip": {}}))
    protocol = settings.values["raft_protocol"] if settings.is_server else 0
    server = replace(config.server, enabled=True, bootstrap_expect=expect, raft_protocol=protocol)
    return _on_host(replace(config, server=server), host)


def client_config(host: Host, servers: Sequence[Address]) -> AgentConfig:
    """Return the configuration of a client."""
    client = ClientConfig(enabled=True, servers=tuple(map(str, servers)))
    return _on_host(AgentConfig(client=client), host)


@lru_cache(maxsize=8)
def _parsed(document: bytes) -> AgentConfig:
    return build_config(read_settings(hcl.parse(document.decode()), "the scenario")[0])


def _on_host(config: AgentConfig, host: Host) -> AgentConfig:
    return replace(
        config,
        name=host.name,
        region=host.region,
        bind_addr=host.address.host,
        enable_debug=True,  # So that those requests get the real reason, and not status 403.
        gossip=GossipConfig(allow_faults=True),
    )


def completed(node: Node, http: Address, registered_at: float) -> Node:
    """Return a simulated client's record with its addresses, resources and registration time.

    The client does not send them, because that would change the journals of existing seeds.
    """
    identity = NodeIdentity(
        id=node.id, secret_id="", name=node.name, datacenter=node.datacenter, http=http
    )
    facts = replace(MACHINE, hostname=node.name, ip=http.host)
    fingerprint, seconds = make_node(identity, facts), int(registered_at)
    return replace(
        node,
        http_addr=fingerprint.http_addr,
        attributes=fingerprint.attributes,
        details={**node.details, **fingerprint.details},
        computed_class=computed_class(fingerprint),
        status_updated_at=node.status_updated_at or seconds,
        events=tuple(
            replace(event, time_ns=event.time_ns or seconds * NANOSECONDS)
            for event in node.events or ()
        ),
    )
