"""Adds and moves the nodes of a running cluster during a run, and undoes that afterwards."""

from contextlib import suppress
from typing import Protocol

import trio

from swimnomad.clusters.attached_node import AttachedNode
from swimnomad.clusters.baseline import RECOVERY_TIME, wait_for_baseline
from swimnomad.clusters.places.place import ControlledPlace, GrowingPlace, running
from swimnomad.clusters.program_node import NoAnswer
from swimnomad.clusters.survey import RETRY_INTERVAL
from swimnomad.clusters.waiting import WaitNotice
from swimnomad.errors import OperationError


class Processes(Protocol):
    """What `Growth` needs from `Faults`."""

    place: ControlledPlace

    async def kill(self, name: str) -> None: ...

    async def leave(self, name: str) -> None: ...

    async def start(self, *names: str) -> None: ...


class Growth:
    """Changes the nodes of a `GrowingPlace`, and keeps the changes in its ledger."""

    def __init__(self, processes: Processes) -> None:
        self._processes = processes
        self._ledger, self._roster = processes.place.ledger, processes.place.roster

    @property
    def _place(self) -> GrowingPlace:
        assert isinstance(self._processes.place, GrowingPlace), "`FaultLimits.growth` refuses this"
        return self._processes.place

    def add(self, name: str) -> None:
        """Add a stopped member, or raise `UsageError`."""
        if name not in self._roster.nodes:  # Otherwise it is refused, and must never be removed.
            with self._ledger.edit() as faults:
                faults.added.append(name)
        self._place.add([name])

    def move(self, name: str) -> None:
        """Give a stopped member an unused address, or raise `UsageError`."""
        node = self._roster.nodes[name]
        with self._ledger.edit() as faults:
            if name not in faults.added:
                faults.moved.setdefault(name, node.host)
        self._place.move(node)

    async def undo(self) -> None:
        """Move the nodes back, and remove the added ones. One at a time keeps the quorum.

        Raises:
            OperationError: If the cluster does not recover far enough to do without a node.
        """
        faults, is_healthy = self._ledger.read(), True
        for name, host in list(faults.moved.items()):
            if (node := self._roster.nodes[name]).host != host:
                # The move may be the reason why there is no leader, so it is undone in any case.
                is_healthy = is_healthy and not await wait_for_baseline(self._place)
                await self._stop(node, is_graceful=is_healthy)
                self._place.move(node, host)
                await self._processes.start(name)
            with self._ledger.edit() as remaining:
                del remaining.moved[name]
        for name in faults.added[::-1]:
            if name in self._roster.nodes:
                await self._remove(self._roster.nodes[name])
            with self._ledger.edit() as remaining:
                remaining.added.remove(name)

    async def _stop(self, node: AttachedNode, *, is_graceful: bool) -> None:
        if is_graceful and node.condition == "running":
            with suppress(OperationError):
                await self._processes.leave(node.name)
        await self._place.refresh()
        if node.condition != "stopped":
            await self._processes.kill(node.name)

    async def _remove(self, node: AttachedNode) -> None:
        if differences := await wait_for_baseline(self._place):
            text = f"kept {node.name}, because {differences[0].problem}"
            raise OperationError(text, may_have_happened=False)
        await self._stop(node, is_graceful=True)
        notice = WaitNotice()
        with trio.move_on_after(RECOVERY_TIME):
            for peer in running(self._roster.members):
                while not await self._forget(node, peer):
                    notice.update(f"waiting for {peer.name} to forget {node.name}")
                    await trio.sleep(RETRY_INTERVAL)
            self._place.remove(node)
            return
        raise OperationError(f"{node.name} is still a member or a peer", may_have_happened=True)

    async def _forget(self, node: AttachedNode, peer: AttachedNode) -> bool:
        """Prune a stopped node from a peer's list. Return whether the peer no longer has it."""
        if peer.name in self._ledger.read().added:  # It may be alone, and is removed too.
            return True
        with suppress(NoAnswer, OperationError):
            if node.name in self._roster.statuses(await peer.members()):
                await peer.request("prune", member=node.member)
                return False
            addresses = (await peer.leader()).peers if peer.is_server else ()
            return node.name not in map(self._roster.node_named, addresses)
        return False
