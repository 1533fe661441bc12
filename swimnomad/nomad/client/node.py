"""State machine of a client node: registration, heartbeats and polling for allocations.

The node sends `Node.Register` until it succeeds. It then sends `Node.UpdateStatus` one TTL after
each reply. From the start, it also keeps one blocking `Node.GetClientAllocs` query open. Any
successful RPC shows that the servers are reachable, so it triggers the next heartbeat and all
pending retries immediately.

At most one call of each kind is in flight, and its result arrives as an input. Calls have no
timeout here: the transport detects dead servers.

Unlike in Nomad, every loop is rate limited. A poll that returns no changes within a second is not
repeated immediately and triggers nothing. Heartbeats are sent early at most once a second, and a
TTL below one second is rounded up.

Source: nomad v1.0.4, client/client.go, registerAndHeartbeat, watchAllocations.
"""

import enum
import math
import random
from collections.abc import Sequence
from typing import Final, Literal, assert_never

import msgspec

from swimnomad.base.names import Address
from swimnomad.base.timers import CancelTimer, SetTimer, TimerFired
from swimnomad.base.values import Value
from swimnomad.errors import UsageError
from swimnomad.nomad.api.nodes import (
    ClientAllocs,
    Node,
    NodeGetClientAllocs,
    NodeRegister,
    NodeUpdate,
    NodeUpdateStatus,
    ServerInfo,
)
from swimnomad.nomad.client.server_list import SERVERS_MAX, split_server
from swimnomad.nomad.gossip.joining import BadAddress
from swimnomad.nomad.state.records import READY

REGISTER_RETRY = 15.0
"""Minimum delay in seconds before retrying a failed registration. Jitter can double it."""
FIRST_BEAT_MAX = 10.0
"""Maximum delay in seconds between registration and the first heartbeat."""
CHANGED_WAIT = 5.0
"""Minimum delay in seconds before re-registering a changed node. Jitter can double it."""
POLL_RETRY = 30.0
"""Minimum delay in seconds before retrying a failed poll. Jitter can double it."""
POLL_INTERVAL_MIN = 1.0
"""Minimum interval in seconds between polls that return no changes."""
BEAT_INTERVAL_MIN = 1.0
BEAT_INTERVAL_MAX = 3600.0
"""Bounds on the heartbeat interval in seconds, regardless of the TTL that a server sends."""
DEV_RETRY = 1.0
BEAT_RETRY_MIN = 1.0
BEAT_RETRY_MAX = 30.0
NO_SERVERS = "heartbeat response returned no valid servers"


class NodeCall(enum.Enum):
    """The RPCs that a client node sends to servers."""

    REGISTER = "Node.Register"
    BEAT = "Node.UpdateStatus"
    POLL = "Node.GetClientAllocs"


ANSWER_TIMES: Final = {
    # A server may wait for a leader, and then for a quorum.
    NodeCall.REGISTER: 20.0,
    # Longer than a server waits for a leader, yet leaves time to try another server within
    # Nomad's 10 s grace period.
    NodeCall.BEAT: 6.0,
    # A blocking query. If the server is gone, the connection eventually fails.
    NodeCall.POLL: math.inf,
}
"""Timeout in seconds for each kind of call, which the driver enforces."""


# --- inputs ---------------------------------------------------------------------------------------


class Started(Value, frozen=True):
    """The agent has started and can send RPCs."""


class NodeChanged(Value, frozen=True):
    """The node's attributes changed. Its ID and secret are the same."""

    node: Node


class Registered(Value, frozen=True):
    """A registration was accepted."""

    reply: NodeUpdate


class Beaten(Value, frozen=True):
    """A heartbeat response was received."""

    reply: NodeUpdate


class Polled(Value, frozen=True):
    """A poll response was received."""

    reply: ClientAllocs


class CallFailed(Value, frozen=True):
    """An RPC failed on every server that was tried."""

    call: NodeCall
    text: str


class OtherCallSucceeded(Value, frozen=True):
    """An unrelated RPC from this agent to a server succeeded."""


NodeInput = (
    Started
    | NodeChanged
    | Registered
    | Beaten
    | Polled
    | CallFailed
    | OtherCallSucceeded
    | TimerFired[NodeCall]
)

# --- effects --------------------------------------------------------------------------------------


class CallServers(Value, frozen=True):
    """Send an RPC. The result is a `Registered`, `Beaten`, `Polled` or `CallFailed` input."""

    call: NodeCall
    request: NodeRegister | NodeUpdateStatus | NodeGetClientAllocs


class UseServers(Value, frozen=True):
    """Replace the server list (see `ServerList.replace`)."""

    servers: tuple[Address, ...]


class Log(Value, frozen=True):
    """Write a log message."""

    level: Literal["debug", "info", "warn", "error"]
    message: str


NodeEffect = CallServers | SetTimer[NodeCall] | CancelTimer[NodeCall] | UseServers | Log


class ClientNode:
    """Sans-I/O state machine of one client node.

    Args:
        node: The node to register. This class manages its status.
        region: The agent's region.
        rng: Source of jitter, so that nodes that lose a server do not all retry at once.
        dev_mode: Use short delays, like Nomad's `-dev` flag.
    """

    def __init__(
        self, node: Node, region: str, rng: random.Random, *, dev_mode: bool = False
    ) -> None:
        self._node = node
        self._region = region
        self._rng = rng
        self._dev_mode = dev_mode
        self._is_registered = False
        self._must_register_again = False
        self._in_flight: set[NodeCall] = set()
        self._timers: set[NodeCall] = set()
        self._retrying: set[NodeCall] = set()  # timers that are retry backoffs
        self._started_at = 0.0
        self._heard_at: float | None = None
        self._ttl = 0.0
        self._index = 0
        self._polled_at = 0.0
        self._effects: list[NodeEffect] = []

    @property
    def node(self) -> Node:
        """The node record that the next registration will send."""
        return self._node

    @property
    def is_registered(self) -> bool:
        """Whether the node was registered, according to the latest server response."""
        return self._is_registered

    @property
    def heartbeat_ttl(self) -> float:
        """The most recent heartbeat TTL in seconds, or 0 before the first response."""
        return self._ttl

    def since_heartbeat(self, now: float) -> float:
        """Return the seconds since the last successful registration or heartbeat, or startup."""
        return now - (self._started_at if self._heard_at is None else self._heard_at)

    def handle(self, incoming: NodeInput, now: float) -> list[NodeEffect]:
        """Apply one input at `now` (seconds, monotonic); return the effects in order."""
        match incoming:
            case Started():
                self._started_at = now
                self._call(NodeCall.REGISTER, now)
                self._call(NodeCall.POLL, now)
            case NodeChanged(node):
                self._on_changed(node, now)
            case Registered(reply):
                self._on_registered(reply, now)
            case Beaten(reply):
                self._on_beaten(reply, now)
            case Polled(reply):
                self._on_polled(reply, now)
            case CallFailed(call, text):
                self._on_failed(call, text, now)
            case OtherCallSucceeded():
                self._call_early(now)
            case TimerFired(call):
                if call in self._timers:
                    self._timers.remove(call)
                    self._retrying.discard(call)
                    self._call(call, now)
            case _:
                assert_never(incoming)
        effects, self._effects = self._effects, []
        return effects

    # --- registration -------------------------------------------------------------------------

    def _on_changed(self, node: Node, now: float) -> None:
        self._node = msgspec.structs.replace(node, status=self._node.status)
        if NodeCall.REGISTER in self._in_flight:
            self._must_register_again = True
        elif NodeCall.REGISTER not in self._timers:
            # Wait, to batch further changes and to spread out changes that affect all nodes.
            self._wait(NodeCall.REGISTER, now, self._with_jitter(CHANGED_WAIT))

    def _on_registered(self, reply: NodeUpdate, now: float) -> None:
        self._in_flight.discard(NodeCall.REGISTER)
        self._heard(reply, now)
        if not self._is_registered:
            self._is_registered = True
            self._effects.append(Log("info", "node registration complete"))
        if self._must_register_again:
            self._must_register_again = False
            self._wait(NodeCall.REGISTER, now, self._with_jitter(CHANGED_WAIT))
        self._call_early(now)
        if NodeCall.BEAT in self._in_flight or NodeCall.BEAT in self._timers:
            return  # A re-registration: heartbeats are already running.
        if self._dev_mode:
            self._call(NodeCall.BEAT, now)
        else:
            self._wait(NodeCall.BEAT, now, self._rng.uniform(0.0, FIRST_BEAT_MAX))

    # --- heartbeats ---------------------------------------------------------------------------

    def _on_beaten(self, reply: NodeUpdate, now: float) -> None:
        self._in_flight.discard(NodeCall.BEAT)
        # A non-zero index means the servers wrote a status change: they had marked us down.
        if reply.index and self._node.status == READY:
            self._effects.append(Log("warn", "missed heartbeat"))
        self._heard(reply, now)
        self._node = msgspec.structs.replace(self._node, status=READY)
        servers = addresses_of(reply.servers or ())
        if servers:
            self._effects.append(UseServers(servers))
            ttl = max(BEAT_INTERVAL_MIN, min(reply.heartbeat_ttl, BEAT_INTERVAL_MAX))
            self._wait(NodeCall.BEAT, now, ttl)
        else:
            self._beat_later(NO_SERVERS, now)
        self._call_early(now)

    def _beat_later(self, text: str, now: float) -> None:
        pause = self._pause_after_failure(now)
        self._effects.append(
            Log("error", f"error heartbeating. retrying: error={text} period={pause:.3f}s")
        )
        self._wait(NodeCall.BEAT, now, pause, is_retry=True)

    def _pause_after_failure(self, now: float) -> float:
        """Return the delay in seconds before retrying a failed heartbeat."""
        if self._dev_mode:
            return DEV_RETRY
        if self._heard_at is None:
            return self._with_jitter(REGISTER_RETRY)
        left = self._heard_at + self._ttl - now
        if -BEAT_RETRY_MAX <= left < 0:
            return self._with_jitter(BEAT_RETRY_MIN)
        # The longer the heartbeat is overdue, the less urgent the retry.
        pause = self._rng.uniform(0.0, abs(left))
        if pause < BEAT_RETRY_MIN:
            return self._with_jitter(BEAT_RETRY_MIN)
        if pause > BEAT_RETRY_MAX:
            return self._rng.uniform(25.0, BEAT_RETRY_MAX)
        return pause

    # --- polls --------------------------------------------------------------------------------

    def _on_polled(self, reply: ClientAllocs, now: float) -> None:
        self._in_flight.discard(NodeCall.POLL)
        is_news = reply.index > self._index
        self._index = max(self._index, reply.index)
        early = self._polled_at + POLL_INTERVAL_MIN - now
        if is_news or early <= 0:
            self._call_early(now)
            self._call(NodeCall.POLL, now)
        else:
            self._wait(NodeCall.POLL, now, early)

    # --- all ----------------------------------------------------------------------------------

    def _on_failed(self, call: NodeCall, text: str, now: float) -> None:
        self._in_flight.discard(call)
        match call:
            case NodeCall.REGISTER:
                self._effects.append(Log("error", f"error registering: error={text}"))
                pause = DEV_RETRY if self._dev_mode else self._with_jitter(REGISTER_RETRY)
                self._wait(NodeCall.REGISTER, now, pause, is_retry=True)
            case NodeCall.BEAT if "node not found" in text:
                # The node was garbage collected, or the servers lost their state.
                self._effects.append(Log("error", f"error updating node status: error={text}"))
                self._is_registered = False
                self._call(NodeCall.REGISTER, now)
            case NodeCall.BEAT:
                self._beat_later(text, now)
            case NodeCall.POLL:
                self._effects.append(Log("error", f"error querying node allocations: error={text}"))
                self._wait(NodeCall.POLL, now, self._with_jitter(POLL_RETRY), is_retry=True)
            case _:
                assert_never(call)

    def _call_early(self, now: float) -> None:
        """Send a heartbeat and retry failed calls now that the servers are reachable."""
        for call in NodeCall:
            if call not in self._timers:
                continue
            is_due = call in self._retrying
            if call is NodeCall.BEAT:
                is_due = self._heard_at is None or now - self._heard_at >= BEAT_INTERVAL_MIN
            if is_due:
                self._call(call, now)

    def _call(self, call: NodeCall, now: float) -> None:
        if call in self._in_flight:
            return
        self._cancel(call)
        if call is NodeCall.BEAT and not self._is_registered:
            return  # Registration will schedule the next heartbeat.
        self._in_flight.add(call)
        self._effects.append(CallServers(call, self._request(call, now)))

    def _request(
        self, call: NodeCall, now: float
    ) -> NodeRegister | NodeUpdateStatus | NodeGetClientAllocs:
        node, region = self._node, self._region
        match call:
            case NodeCall.REGISTER:
                return NodeRegister(region=region, node=node)
            case NodeCall.BEAT:
                return NodeUpdateStatus(
                    region=region, node_id=node.id, status=READY, token=node.secret_id
                )
            case NodeCall.POLL:
                self._polled_at = now
                return NodeGetClientAllocs(
                    region=region,
                    node_id=node.id,
                    secret_id=node.secret_id,
                    token=node.secret_id,  # Current Nomad servers authenticate a node by it.
                    min_index=self._index,
                    stale=True,
                )
            case _:
                assert_never(call)

    def _heard(self, reply: NodeUpdate, now: float) -> None:
        self._heard_at, self._ttl = now, reply.heartbeat_ttl

    def _wait(self, call: NodeCall, now: float, seconds: float, *, is_retry: bool = False) -> None:
        self._timers.add(call)
        self._retrying.discard(call)
        if is_retry:
            self._retrying.add(call)
        self._effects.append(SetTimer(call, now + seconds))

    def _cancel(self, call: NodeCall) -> None:
        if call in self._timers:
            self._timers.remove(call)
            self._retrying.discard(call)
            self._effects.append(CancelTimer(call))

    def _with_jitter(self, seconds: float) -> float:
        return seconds + self._rng.uniform(0.0, seconds)


def addresses_of(servers: Sequence[ServerInfo]) -> tuple[Address, ...]:
    """Return the server addresses in a heartbeat response, skipping invalid ones."""
    found = []
    for server in servers[:SERVERS_MAX]:
        try:
            host, port = split_server(server.rpc_address)
        except BadAddress, UsageError:
            continue
        if host and port:
            found.append(Address(host, port))
    return tuple(found)
