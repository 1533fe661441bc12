"""Drives a client agent's node with trio tasks and timers.

The client's state machine decides when to call the servers. This driver adds a heartbeat timeout,
so that a server that hangs with its connection open is skipped while there is still time to
heartbeat to another one.

Source: Nomad v1.0.4, client/client.go, registerAndHeartbeat, watchAllocations.
"""

import random
from collections.abc import Callable, Sequence
from typing import Any, Final, Protocol

import trio

from swimnomad.base.names import Address
from swimnomad.base.timers import CancelTimer, SetTimer, TimerFired
from swimnomad.errors import OperationError
from swimnomad.live.agent.node_facts import read_node_facts
from swimnomad.live.logs.log import LogWriter, level_of
from swimnomad.live.runtime.timers import TimerHeap
from swimnomad.live.storage.identity import client_ids
from swimnomad.nomad.api.nodes import Node
from swimnomad.nomad.api.operations import Request
from swimnomad.nomad.client import node as client
from swimnomad.nomad.client.node_map import NodeFacts, NodeIdentity, make_node
from swimnomad.nomad.config.agent import AgentConfig

MODULE: Final = "client"
NO_ANSWER: Final = "rpc error: i/o deadline reached: no response within {:.0f} s"
_OUTCOMES: Final[dict[client.NodeCall, Callable[[Any], client.NodeInput]]] = {
    client.NodeCall.REGISTER: client.Registered,
    client.NodeCall.BEAT: client.Beaten,
    client.NodeCall.POLL: client.Polled,
}


class NodeServers(Protocol):
    """The interface through which a client node reaches the servers."""

    async def ask_servers[Reply](self, request: Request[Reply]) -> Reply:
        """Send a request to any reachable server, or raise `OperationError`."""
        ...

    def use_servers(self, servers: Sequence[Address]) -> None:
        """Replace the list of known servers."""
        ...

    def pass_over_server(self) -> None:
        """Move the preferred server to the end of the list."""
        ...


class NodeDriver:
    """The driver of one client node, whose state machine is `node`."""

    def __init__(self, node: client.ClientNode, servers: NodeServers, write_log: LogWriter) -> None:
        """Create the driver; no requests are sent until `serve` runs."""
        self.node = node
        self._servers = servers
        self._write_log = write_log
        self._timers = TimerHeap()
        self._changed = trio.Event()
        self._nursery: trio.Nursery | None = None

    async def serve(
        self,
        looks: Node | None = None,
        *,
        task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED,
    ) -> None:
        """Register, heartbeat and poll until cancelled.

        Args:
            looks: Current node details, if they were unknown when the state machine was created.
            task_status: Notified once the first calls have started.
        """
        try:
            async with trio.open_nursery() as self._nursery:
                if looks is not None:
                    self.feed(client.NodeChanged(looks))
                self.feed(client.Started())
                task_status.started()
                await self._keep_time()
        finally:
            self._nursery = None

    def note_answer(self) -> None:
        """Record that an unrelated call succeeded, which shows that the servers are up."""
        self.feed(client.OtherCallSucceeded())

    def feed(self, incoming: client.NodeInput) -> None:
        """Pass an input to the state machine and start the resulting effects."""
        if self._nursery is None:
            return
        for effect in self.node.handle(incoming, trio.current_time()):
            match effect:
                case client.CallServers():
                    self._nursery.start_soon(self._ask, effect)
                case SetTimer(call, at):
                    self._timers.set(call, at)
                    self._changed.set()
                case CancelTimer(call):
                    self._timers.cancel(call)
                case client.UseServers(servers):
                    self._servers.use_servers(servers)
                case client.Log(level, message):
                    self._write_log(level_of(level), MODULE, message)

    async def _ask(self, effect: client.CallServers) -> None:
        call = effect.call
        seconds = client.ANSWER_TIMES[call]
        outcome: client.NodeInput = client.CallFailed(call, NO_ANSWER.format(seconds))
        try:
            with trio.move_on_after(seconds) as waiting:
                reply = await self._servers.ask_servers(effect.request)
                outcome = _OUTCOMES[call](reply)
        except OperationError as error:
            outcome = client.CallFailed(call, str(error))
        else:
            if waiting.cancelled_caught:
                self._servers.pass_over_server()
        self.feed(outcome)

    async def _keep_time(self) -> None:
        while True:
            self._changed = trio.Event()
            with trio.move_on_at(self._timers.next_deadline()):
                await self._changed.wait()
            now = trio.current_time()
            while (call := self._timers.pop_due(now)) is not None:
                self.feed(TimerFired(call))


def open_node(config: AgentConfig) -> client.ClientNode:
    """Create a client agent's node with the IDs stored in its data directory.

    Host attributes and the HTTP address are added later by `read_node`.

    Raises:
        UsageError: If the IDs cannot be read or stored.
    """
    node_id, secret_id = client_ids(config)
    node = make_node(_identity(config, node_id, secret_id), NodeFacts())
    return client.ClientNode(node, config.region, random.Random(), dev_mode=config.dev_mode)


async def read_node(config: AgentConfig, node: Node) -> Node:
    """Return the node to register, with the bound ports and current host attributes."""
    ip = config.advertised("http").host
    folder = config.data_dir or "/"
    facts = await trio.to_thread.run_sync(read_node_facts, ip, folder, abandon_on_cancel=True)
    return make_node(_identity(config, node.id, node.secret_id), facts)


def _identity(config: AgentConfig, node_id: str, secret_id: str) -> NodeIdentity:
    meta = config.foreign.get("client.meta")
    return NodeIdentity(
        id=node_id,
        secret_id=secret_id,
        name=config.node_name,
        datacenter=config.datacenter,
        http=config.advertised("http"),
        node_class=str(config.foreign.get("client.node_class") or ""),
        meta={str(k): str(v) for k, v in meta.items()} if isinstance(meta, dict) else {},
        tls_enabled=config.tls.http,
    )
