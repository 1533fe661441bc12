"""Real `serf` agents and our nodes on real sockets, in one pool.

Each has its own loopback address and uses the standard ports. Real agents are controlled through
the `serf` command. Tests poll for conditions with a deadline.
"""

import base64
import itertools
import json
import os
import random
import re
import subprocess
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path
from typing import Protocol

import msgspec
import trio

from swimnomad.base.names import Address, Operation
from swimnomad.live.gossip.endpoint import GossipEndpoint
from swimnomad.protocol.serf.config import SerfConfig
from swimnomad.protocol.serf.events import (
    KeysFinished,
    QueryFinished,
    QueryReceived,
    UserEventReceived,
)
from swimnomad.protocol.serf.inputs import (
    AnswerQuery,
    ChangeKeys,
    ForceLeave,
    KeyAction,
    Rejoin,
    SendQuery,
    SendUserEvent,
    SerfInput,
    SetTags,
)
from swimnomad.protocol.serf.node import SerfNode
from swimnomad.protocol.swim.config import SwimConfig, profile_settings
from swimnomad.protocol.swim.effects import Event
from swimnomad.protocol.swim.inputs import Join, JoinTarget, Leave, Start
from swimnomad.protocol.wire.keyring import Keyring
from tests.live.live_support import open_endpoint

GOSSIP_PORT = 7946
RPC_PORT = 7373
POLL_INTERVAL = 0.1

PATIENCE = 60.0
"""Default timeout, in seconds."""

NUDGE_INTERVAL = 6.0
"""Seconds between nudges (a repeated join or broadcast).

Gossip takes one or two seconds, but in a pool of six, a few percent of messages miss a
member. Each member transmits a message only four times, and some of those go to recently
failed members. The push/pull that repairs this runs only every 30 s.
"""

_hosts = itertools.count(1)


def fresh_host() -> str:
    """Return an unused loopback address; 127.x.y is derived from the process ID."""
    number = os.getpid() % 30_000
    return f"127.{130 + number // 250}.{number % 250}.{next(_hosts)}"


class Peer(Protocol):
    """The common interface of real agents and our nodes."""

    name: str
    host: str

    async def members(self) -> Mapping[str, tuple[str, Mapping[str, str]]]:
        """Return the status and tags of each member, by name."""
        ...

    async def join(self, other: Peer) -> None: ...

    async def leave(self) -> None:
        """Leave gracefully and stop."""
        ...

    async def kill(self) -> None:
        """Stop without leaving."""
        ...

    async def force_leave(self, name: str, *, prune: bool = False) -> None: ...

    async def intents_waiting(self) -> int:
        """Return the number of join and leave intents still queued for gossip."""
        ...

    async def set_tag(self, key: str, value: str) -> None: ...

    async def send_event(self, name: str, payload: str) -> None: ...

    async def has_received(self, event: str) -> bool: ...

    async def query(self, name: str, *, relay: int = 0) -> tuple[set[str], dict[str, str]]:
        """Query all members; return the acks and the responses."""
        ...

    async def change_keys(self, operation: str, key: str) -> str:
        """`install`, `use` or `remove` a key on all members; return any errors."""
        ...

    async def keys(self) -> dict[str, int]:
        """Return the number of members that have each key."""
        ...


class RealAgent:
    """A `serf agent` process."""

    def __init__(self, name: str, host: str, folder: Path) -> None:
        self.name = name
        self.host = host
        self._log = folder / f"{name}-{host}.log"
        self._process: trio.Process | None = None

    async def start(self, *flags: str) -> None:
        """Start the process and wait until it answers."""
        command = [
            *("serf", "agent", "-log-level=info", "-profile=lan", f"-node={self.name}"),
            *(f"-bind={self.host}:{GOSSIP_PORT}", f"-rpc-addr={self.host}:{RPC_PORT}"),
            *flags,
        ]
        with self._log.open("ab") as log:
            self._process = await trio.lowlevel.open_process(
                command, stdin=subprocess.DEVNULL, stdout=log, stderr=log
            )
        await until(f"{self.name} answers", self._answers)

    async def _answers(self) -> bool:
        assert self._process is not None
        assert self._process.poll() is None, self._log.read_text()
        done = await self._run("members", check=False)
        return done.returncode == 0

    async def _run(
        self, command: str, *arguments: str, check: bool = True
    ) -> subprocess.CompletedProcess[bytes]:
        line = ["serf", command, f"-rpc-addr={self.host}:{RPC_PORT}", *arguments]
        done = await trio.run_process(line, capture_stdout=True, capture_stderr=True, check=False)
        if check and done.returncode:
            raise AssertionError(f"{line}: {done.stdout!r} {done.stderr!r}")
        return done

    async def until_ended(self) -> None:
        """Wait until the process exits."""
        assert self._process is not None
        await self._process.wait()

    async def members(self) -> Mapping[str, tuple[str, Mapping[str, str]]]:
        done = await self._run("members", "-format=json")
        listed = json.loads(done.stdout)["members"]
        return {member["name"]: (member["status"], member["tags"]) for member in listed}

    async def join(self, other: Peer) -> None:
        await self._run("join", "-replay", f"{other.host}:{GOSSIP_PORT}")

    async def leave(self) -> None:
        assert self._process is not None
        await self._run("leave")
        await self._process.wait()

    async def kill(self) -> None:
        if self._process is not None:
            self._process.kill()
            await self._process.wait()

    async def force_leave(self, name: str, *, prune: bool = False) -> None:
        await self._run("force-leave", *(["-prune"] if prune else []), name)

    async def intents_waiting(self) -> int:
        done = await self._run("info", "-format=json")
        return int(json.loads(done.stdout)["serf"]["intent_queue"])

    async def set_tag(self, key: str, value: str) -> None:
        await self._run("tags", "-set", f"{key}={value}")

    async def send_event(self, name: str, payload: str) -> None:
        await self._run("event", "-coalesce=false", name, payload)

    async def has_received(self, event: str) -> bool:
        return f"Received event: user-event: {event}" in self.log()

    def log(self) -> str:
        """Return the log, including that of earlier agents with this name."""
        return self._log.read_text()

    async def query(self, name: str, *, relay: int = 0) -> tuple[set[str], dict[str, str]]:
        done = await self._run("query", "-format=json", f"-relay-factor={relay}", name)
        found = json.loads(done.stdout)
        return set(found["Acks"] or ()), found["Responses"] or {}

    async def change_keys(self, operation: str, key: str) -> str:
        done = await self._run("keys", f"-{operation}={key}", check=False)
        return done.stderr.decode() + done.stdout.decode() if done.returncode else ""

    async def rtt(self, name: str) -> float | None:
        """Estimated seconds to another member; None if it is not known yet."""
        done = await self._run("rtt", name, check=False)
        found = re.search(r"rtt: ([0-9.]+) ms", done.stdout.decode())
        return float(found[1]) / 1e3 if found else None

    async def keys(self) -> dict[str, int]:
        done = await self._run("keys", "-list")
        found = re.findall(r"^(\S+=*) +\[(\d+)/\d+\]$", done.stdout.decode(), re.MULTILINE)
        return {key: int(count) for key, count in found}


class OurNode:
    """A `SerfNode` on a `GossipEndpoint`, running in its own task."""

    def __init__(
        self, config: SerfConfig, host: str, key: bytes | None, known: Rejoin | None = None
    ) -> None:
        self.name = config.swim.name
        self.host = host
        self._address = Address(host, GOSSIP_PORT)
        self._first = (Start(self._address), *([known] if known else []))
        self.received: list[UserEventReceived] = []
        keyring = None if key is None else Keyring(primary=key, nonces=lambda: os.urandom(12))
        self.node = SerfNode(config, random.Random(), keyring=keyring)
        self._endpoint: GossipEndpoint | None = None
        self._scope = trio.CancelScope()
        self._stopped = trio.Event()

    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Serve until killed."""
        try:
            with self._scope:
                async with open_endpoint(self.node, self._address, first=self._first) as endpoint:
                    endpoint.hub.listen(self._note)
                    self._endpoint = endpoint
                    task_status.started()
                    await self._answer()
        finally:
            self._stopped.set()

    def _note(self, event: Event) -> None:
        if isinstance(event, UserEventReceived):
            self.received.append(event)

    async def execute(self, make_command: Callable[[Operation], SerfInput]) -> Event:
        assert self._endpoint is not None
        outcome = await self._endpoint.execute(make_command)
        assert not getattr(outcome, "error", ""), outcome
        return outcome

    async def members(self) -> Mapping[str, tuple[str, Mapping[str, str]]]:
        return {n: (m.status.text, m.tags) for n, m in self.node.members.items()}

    async def join(self, other: Peer) -> None:
        target = JoinTarget(Address(other.host, GOSSIP_PORT))
        outcome = await self.execute(lambda op: Join(op, (target,)))
        assert getattr(outcome, "joined", 0) == 1, outcome

    async def leave(self) -> None:
        outcome = await self.execute(Leave)
        assert getattr(outcome, "heard", False), outcome
        await self.kill()

    async def kill(self) -> None:
        self._scope.cancel()
        await self._stopped.wait()

    async def force_leave(self, name: str, *, prune: bool = False) -> None:
        await self.execute(lambda op: ForceLeave(op, name, prune))

    async def intents_waiting(self) -> int:
        return int(self.node.stats()["intent_queue"])

    async def set_tag(self, key: str, value: str) -> None:
        tags = {**self.node.local_member.tags, key: value}
        await self.execute(lambda op: SetTags(op, tuple(tags.items())))

    async def send_event(self, name: str, payload: str) -> None:
        await self.execute(lambda op: SendUserEvent(op, name, payload.encode()))

    async def has_received(self, event: str) -> bool:
        return any(received.name == event for received in self.received)

    async def query(self, name: str, *, relay: int = 0) -> tuple[set[str], dict[str, str]]:
        outcome = await self.execute(
            lambda op: SendQuery(op, name, wants_acks=True, relay_factor=relay)
        )
        assert isinstance(outcome, QueryFinished)
        return set(outcome.acks), {node: text.decode() for node, text in outcome.answers}

    async def change_keys(self, operation: str, key: str) -> str:
        return (await self._change_keys(KeyAction(f"{operation}-key"), key)).error

    async def keys(self) -> dict[str, int]:
        return dict((await self._change_keys(KeyAction.LIST)).keys)

    async def _change_keys(self, action: KeyAction, key: str = "") -> KeysFinished:
        assert self._endpoint is not None
        raw = base64.b64decode(key)
        outcome = await self._endpoint.execute(lambda op: ChangeKeys(op, action, raw))
        assert isinstance(outcome, KeysFinished)
        return outcome

    async def _answer(self) -> None:
        """Answer every query with this node's name, like the real agents' handler."""
        assert self._endpoint is not None
        with self._endpoint.hub.subscribe() as subscription:
            async for _, event in subscription:
                if isinstance(event, QueryReceived):
                    make = partial(
                        AnswerQuery, ltime=event.ltime, id=event.id, payload=self.name.encode()
                    )
                    await self.execute(make)


class MixedPool:
    """Starts and cleans up the real agents and our nodes of one pool."""

    def __init__(
        self, folder: Path, nursery: trio.Nursery, protocol: int, key: bytes | None
    ) -> None:
        self._folder = folder
        self._nursery = nursery
        self._protocol = protocol
        self._key = key
        self._hosts: dict[str, str] = {}
        self.started: list[Peer] = []

    async def real(self, name: str, *more_flags: str) -> RealAgent:
        """Start a `serf agent`; a reused name keeps its address."""
        agent = RealAgent(name, self._host(name), self._folder)
        self.started.append(agent)
        flags = [f"-protocol={self._protocol}", f"-event-handler=query=printf {name}"]
        if self._key is not None:
            flags.append(f"-encrypt={base64.b64encode(self._key).decode()}")
        await agent.start(*flags, *more_flags)
        return agent

    async def ours(self, name: str, known: Rejoin | None = None) -> OurNode:
        """Start one of our nodes; a reused name keeps its address."""
        swim = msgspec.convert({**profile_settings("lan"), "name": name}, SwimConfig)
        config = SerfConfig(
            swim, protocol_version=self._protocol, coordinates=True, name_conflict_vote=True
        )
        node = OurNode(config, self._host(name), self._key, known)
        self.started.append(node)
        await self._nursery.start(node.run)
        return node

    def release_address(self, name: str) -> None:
        """Release a name's address, so that reusing the name creates a different member."""
        del self._hosts[name]

    def _host(self, name: str) -> str:
        return self._hosts.setdefault(name, fresh_host())


@asynccontextmanager
async def mixed_pool(
    folder: Path, *, protocol: int = 5, key: bytes | None = None
) -> AsyncIterator[MixedPool]:
    """Yield a pool, and stop its processes and tasks when the block exits."""
    async with trio.open_nursery() as nursery:
        pool = MixedPool(folder, nursery, protocol, key)
        try:
            yield pool
        finally:
            with trio.CancelScope(shield=True), trio.move_on_after(10):
                for peer in pool.started:
                    await peer.kill()


async def until(
    what: str,
    condition: Callable[[], Awaitable[bool]],
    *,
    within: float = PATIENCE,
    nudge: Callable[[], Awaitable[None]] | None = None,
) -> None:
    """Poll until the condition is true, calling `nudge` periodically.

    Raises:
        AssertionError: On timeout, with `what` in the message.
    """
    nudge_at = trio.current_time() + NUDGE_INTERVAL
    with trio.move_on_after(within):
        while not await condition():  # Other processes can only be polled.
            if nudge is not None and trio.current_time() >= nudge_at:
                await nudge()
                nudge_at = trio.current_time() + NUDGE_INTERVAL
            await trio.sleep(POLL_INTERVAL)
        return
    raise AssertionError(f"not within {within} s: {what}")


async def until_seen(
    peers: Sequence[Peer],
    expected: Mapping[str, str],
    nudge: Callable[[], Awaitable[None]] | None = None,
) -> None:
    """Poll until all `peers` list exactly these members with these statuses.

    Raises:
        AssertionError: On timeout, with each peer's member list.
    """
    views: dict[str, dict[str, str]] = {}

    async def look() -> bool:
        for peer in peers:
            members = await peer.members()
            views[peer.name] = {name: status for name, (status, _) in members.items()}
        return all(view == dict(expected) for view in views.values())

    try:
        await until("all agree", look, nudge=nudge or exchange_among(peers))
    except AssertionError as error:
        raise AssertionError(f"expected {dict(expected)}, {error}, but {views}") from None


def exchange_among(peers: Sequence[Peer]) -> Callable[[], Awaitable[None]]:
    """Return a nudge that makes each peer do a push/pull with the first."""
    first, *others = peers

    async def exchange() -> None:
        for other in others:
            await other.join(first)

    return exchange


async def all_of(*steps: Callable[[], Awaitable[None]]) -> None:
    """Run several functions concurrently; all must succeed."""
    async with trio.open_nursery() as nursery:
        for step in steps:
            nursery.start_soon(step)
