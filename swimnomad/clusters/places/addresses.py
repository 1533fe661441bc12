"""A cluster of which only HTTP addresses are known. It is read-only, and has no logs."""

import math
import time
from collections.abc import Callable
from pathlib import Path

import trio

from swimnomad.clusters.attached_node import AttachedNode
from swimnomad.clusters.places.place import AttachOptions, Place, Use
from swimnomad.clusters.state.reader import INTERVAL, StateReader, open_reader, require_answer
from swimnomad.clusters.state.typed_addresses import api_roots
from swimnomad.errors import ClusterRefusal, UsageError
from swimnomad.products.program import Program
from swimnomad.products.state.views import Reading


async def open_addresses(
    options: AttachOptions, use: Use, find_program: Callable[[], Program | None]
) -> AddressPlace:
    """Find the cluster behind addresses that are separated by commas; see `OpenPlace`."""
    program = find_program()
    product = program.definition if program else None
    if program and not product:
        raise UsageError("a program file cannot be used with addresses")
    addresses = api_roots([options.target])
    deadline = time.monotonic() + (options.wait or 0.0)
    while True:
        try:
            reader = await open_reader(addresses, product, trusts_members=options.trust_members)
            reading = await reader.read()
            require_answer(reading)
            return AddressPlace(",".join(addresses), reader, reading)
        except ClusterRefusal:
            if time.monotonic() + INTERVAL > deadline:
                raise
        await trio.sleep(INTERVAL)


class AddressPlace(Place):
    """The nodes that a `StateReader` asks. Each holds its view from the latest reading."""

    reads_views = True

    def __init__(self, target: str, reader: StateReader, reading: Reading) -> None:
        program = Program(product=reader.product.name)
        nodes = [AttachedNode(view.name, view.host, program) for view in reading.views]
        self._by_url = {view.url: node for view, node in zip(reading.views, nodes, strict=True)}
        self._reader, self._read_at = reader, -math.inf
        self._heard: set[str] = set()
        self._update(reading)
        super().__init__(f"{reader.product.title} at {reading.views[0].url}", target, nodes)

    def state_reader(self) -> StateReader:
        return self._reader

    async def refresh(self) -> None:
        """Read the cluster again, at most as often as `diagnose` does."""
        if time.monotonic() >= self._read_at + INTERVAL:
            self._read_at = time.monotonic()
            self._update(await self._reader.read())
            self.roster.index_addresses()

    async def save_logs(self, directory: Path, *, is_whole: bool) -> None:
        """Do nothing: logs cannot be read at an address."""

    def _update(self, reading: Reading) -> None:
        alive = {member.host for view in reading.views for member in view.alive}
        self._heard |= {view.url for view in reading.views if view.has_answered}
        for view in reading.views:
            if node := self._by_url.get(view.url):
                node.take_view(view)
                if view.url not in self._heard and view.host in alive:
                    node.condition = "running"  # Its API is closed to us, which says nothing.
