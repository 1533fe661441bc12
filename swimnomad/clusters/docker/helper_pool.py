"""The helper containers of one command."""

from collections.abc import AsyncIterator, Iterable, Mapping
from contextlib import asynccontextmanager
from functools import partial

import trio

from swimnomad.clusters.docker import engine
from swimnomad.clusters.docker.container import Container
from swimnomad.clusters.docker.firewall import NO_RULES
from swimnomad.clusters.docker.helper import Helper
from swimnomad.clusters.docker.helper_image import helper_image
from swimnomad.live.runtime.nurseries import run_for_each, run_shielded

HELPER_LABEL = "swimnomad.helper"
REMOVE_TIME = 30.0
"""Seconds to wait for the engine to remove a helper."""
PLACEHOLDERS_MAX = 16


class HelperPool:
    """Starts helpers when they are needed, and removes them. Call `find_image` first.

    Args:
        mark: The value of `HELPER_LABEL` on every helper.
    """

    def __init__(self, mark: str) -> None:
        self._label = f"{HELPER_LABEL}={mark}"
        self._image = ""
        self._started: list[Helper] = []
        self._by_namespace: dict[str, Helper] = {}
        """The helper in each network namespace, by the process mark of its owner."""
        self._rules: dict[str, str | None] = {}
        """The firewall rules in each namespace, keyed like the helpers; None if unknown."""
        self._reservation = trio.Lock()
        self._releases: list[trio.Event] = []
        """The ends of the `releasing` blocks since the last reservation."""

    async def find_image(self) -> None:
        self._image = self._image or await helper_image()

    def on_network(self, network: str, *, may_filter: bool = False) -> Helper:
        """Start a helper on a network."""
        helper = Helper(self._image, network, self._label, may_filter=may_filter)
        self._started.append(helper)
        return helper

    def inside(self, owner: Container) -> Helper:
        """Return the helper in a running container's network namespace."""
        if owner.process not in self._by_namespace:
            # The host's firewall is never ours to change.
            self._by_namespace[owner.process] = self.on_network(
                f"container:{owner.id}", may_filter=not owner.is_on_host_network
            )
        return self._by_namespace[owner.process]

    async def set_rules(self, owner: Container, rules: str, *, is_forced: bool) -> None:
        """Install firewall rules in a container's namespace, unless they seem to be there."""
        if is_forced or rules != self._rules.get(owner.process, NO_RULES):
            self._rules[owner.process] = None
            await run_shielded(partial(self.inside(owner).run_nft, rules))
            self._rules[owner.process] = rules

    @asynccontextmanager
    async def reserving(self, addresses: Mapping[str, str]) -> AsyncIterator[None]:
        """Make Docker assign these addresses, by network, to the next container that starts.

        It assigns the lowest free address, so placeholders hold the lower ones meanwhile. With too
        many of those, nothing is reserved. Reservations take turns.
        """
        if not addresses:
            yield
            return
        async with self._reservation:
            while self._releases:
                await self._releases.pop().wait()
            async with self._holding_below(addresses):
                yield

    @asynccontextmanager
    async def releasing(self) -> AsyncIterator[None]:
        """Keep reservations out of a block that frees an address. Such blocks may overlap."""
        async with self._reservation:
            self._releases.append(released := trio.Event())
        try:
            yield
        finally:
            released.set()

    @asynccontextmanager
    async def _holding_below(self, addresses: Mapping[str, str]) -> AsyncIterator[None]:
        placeholders = []
        try:
            for network, address in addresses.items():
                count = await engine.count_free_below(network, address)
                if count <= PLACEHOLDERS_MAX:
                    placeholders += [self.on_network(network) for _ in range(count)]
            await run_for_each(Helper.wait_started, placeholders)
            yield
        finally:
            for helper in placeholders:
                helper.stop()
        for helper in placeholders:
            await trio.to_thread.run_sync(helper.wait, REMOVE_TIME)

    def stop_outdated(self, containers: Iterable[Container]) -> None:
        """Stop the helpers whose namespace belongs to none of these containers' processes."""
        current = {owner.process for owner in containers if owner.condition != "stopped"}
        for process in self._by_namespace.keys() - current:
            self._by_namespace.pop(process).stop()

    def close(self) -> None:
        """Stop all helpers, and wait until they are removed."""
        self._by_namespace.clear()
        for helper in self._started:
            helper.stop()
        while self._started:
            self._started.pop().wait(REMOVE_TIME)
