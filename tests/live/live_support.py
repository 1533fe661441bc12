"""Fake cores and unique addresses for testing the live driver without a protocol."""

import itertools
import os
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import httpx
import trio

from swimnomad.base.names import Address, Operation, Stream
from swimnomad.base.values import Value
from swimnomad.clusters.api import open_client, request_json
from swimnomad.clusters.cluster import bind
from swimnomad.clusters.places.local.processes import ProcessPlace
from swimnomad.live.cluster.spec import ClusterSpec
from swimnomad.live.cluster.stored import StoredCluster
from swimnomad.live.gossip.bind import bind_pair
from swimnomad.live.gossip.endpoint import Core, EndpointLimits, GossipEndpoint, Witness
from swimnomad.live.gossip.shim import FaultShim
from swimnomad.live.runtime.nurseries import plain_nursery
from swimnomad.protocol.swim.effects import Effect, Event
from swimnomad.protocol.swim.inputs import Timer

LOOPBACK = Address("127.0.0.1", 0)
_numbers = itertools.count(1)


def fresh_host() -> str:
    """A loopback address that no other test and no other pytest worker uses."""
    worker = int(os.environ.get("PYTEST_XDIST_WORKER", "gw0").removeprefix("gw"))
    number = next(_numbers)
    return f"127.{100 + worker}.{number // 250 % 250}.{1 + number % 250}"


def fresh_hosts(count: int) -> str:
    """Reserve `count` consecutive loopback addresses and return the first."""
    if count > 1:
        # Skip ahead so that the range does not overflow the last octet.
        while next(_numbers) % 250 > 250 - count - 2:
            pass
    first = fresh_host()
    for _ in range(count - 1):
        fresh_host()
    return first


def fresh_address() -> Address:
    return Address(fresh_host(), 0)


class Ask(Value, frozen=True):
    """A toy command."""

    operation: Operation
    text: str = ""


class Answered(Event, frozen=True):
    """A toy outcome."""

    operation: Operation
    text: str = ""


class Noted(Event, frozen=True):
    """A toy event."""

    number: int


class Alarm(Timer, frozen=True):
    """A toy timer."""

    name: str


class Toy:
    """A core that records its inputs and has scripted reactions.

    `reactions` maps the type of an input to a function of the input and the time.
    """

    def __init__(
        self, reactions: dict[type[Any], Callable[[Any, float], list[Effect]]] | None = None
    ) -> None:
        self.inputs: list[Any] = []
        self.times: list[float] = []
        self.reactions = reactions or {}
        self._changed = trio.Event()

    def handle(self, incoming: Any, now: float) -> list[Effect]:
        self.inputs.append(incoming)
        self.times.append(now)
        self._changed.set()
        reaction = self.reactions.get(type(incoming))
        return reaction(incoming, now) if reaction is not None else []

    def seen(self, kind: type[Any]) -> list[Any]:
        """Return the inputs of this type received so far."""
        return [one for one in self.inputs if isinstance(one, kind)]

    async def wait_for(self, kind: type[Any], count: int = 1) -> Any:
        """Wait for and return the `count`-th input of this type."""
        await self.wait_until(lambda: len(self.seen(kind)) >= count)
        return self.seen(kind)[count - 1]

    async def wait_until(self, condition: Callable[[], bool]) -> None:
        """Wait until the condition is true, checking after every input."""
        while not condition():
            self._changed = trio.Event()
            await self._changed.wait()


def outbound(number: int) -> Stream:
    return Stream(False, number)


async def until(condition: Callable[[], bool]) -> None:
    """Poll until the condition is true. The caller sets the deadline."""
    while not condition():  # noqa: ASYNC110 - what the system counts has no event
        await trio.sleep(0.01)


@asynccontextmanager
async def open_endpoint(
    core: Core,
    wanted: Address = LOOPBACK,
    *,
    first: Sequence[object] = (),
    limits: EndpointLimits | None = None,
    shim: FaultShim | None = None,
    journal: Witness | None = None,
) -> AsyncIterator[GossipEndpoint]:
    """Run a core on sockets bound to `wanted`; raise `UsageError` if binding fails."""
    endpoint = GossipEndpoint(
        core,
        bind_pair(wanted),
        first=first,
        limits=limits,
        shim=shim,
        witnesses=[journal] if journal else [],
    )
    async with plain_nursery() as nursery:
        await nursery.start(endpoint.serve)
        try:
            yield endpoint
        finally:
            nursery.cancel_scope.cancel()


@asynccontextmanager
async def local_processes(spec: ClusterSpec, directory: Path) -> AsyncIterator[ProcessPlace]:
    """Run a cluster of agent processes for the duration of the block."""
    async with open_client() as (client, nursery):
        place = ProcessPlace(StoredCluster.create(spec, directory))
        bind(place, client, nursery)
        await place.up()
        try:
            yield place
        finally:
            await place.stored.down()


async def ask(address: Address, path: str, method: str = "GET") -> Any:
    """Return an agent's decoded JSON response, or raise `OperationError`."""
    async with httpx.AsyncClient(timeout=None, verify=False, trust_env=False) as client:
        return await request_json(client, method, f"http://{address}{path}")


async def alive_members(address: Address) -> int:
    """Return the number of members that an agent lists as alive."""
    members = (await ask(address, "/v1/agent/members"))["Members"]
    return sum(member["Status"] == "alive" for member in members)
