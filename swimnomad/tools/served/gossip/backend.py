"""The `sim` backend of a served cluster, whose time passes by itself, as on real agents."""

from __future__ import annotations

from collections.abc import Callable, Coroutine, Mapping, Sequence
from typing import Any

import trio

from swimnomad.base.faults import FaultTable, LinkFault
from swimnomad.base.names import OUTSIDE, Address
from swimnomad.base.texts import printable
from swimnomad.errors import OperationError
from swimnomad.protocol.cluster_views import OutsideReport
from swimnomad.protocol.swim.inputs import JoinTarget
from swimnomad.scenario.backends.sim.backend import SimBackend
from swimnomad.scenario.backends.sim.node_cores import NodeCores
from swimnomad.scenario.runtime.facts import Facts
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.tools.served.gossip.admission import Admission
from swimnomad.tools.served.gossip.cores import ServedCores
from swimnomad.tools.served.gossip.gateway import GossipGateway


class ServedBackend(SimBackend):
    """Starts its cluster in virtual time. Once `nursery` is set, another task advances the world.

    Attributes:
        gateway: Its real gossip ports; None while they are closed.
        waiters: The tasks to wake after each advance.
    """

    def __init__(self, facts: Facts, seed: int, tags: Mapping[str, str]) -> None:
        super().__init__(facts, seed, has_journal=False)
        self.admission, self.outside_faults = Admission(), FaultTable()
        self.gateway: GossipGateway | None = None
        self.nursery: trio.Nursery | None = None
        self.waiters = trio.lowlevel.ParkingLot()
        self._tags = tags

    def outside(self) -> OutsideReport | None:
        return self.gateway.report() if self.gateway else None

    async def join_outside(self, addresses: Sequence[Address]) -> None:
        """Make the first node join real members, or raise `OperationError`."""
        try:
            await self._join([next(iter(self.world.hosts))], tuple(map(JoinTarget, addresses)))
        except OperationError as error:
            if self.admission.refusal:
                raise
            where = " or ".join(map(str, addresses))
            remedy = f"check that {where} is a member with the same product, key and label"
            raise OperationError(printable(f"{error}; {remedy}"), may_have_happened=False) from None

    def start_soon(self, action: Callable[[], Coroutine[Any, Any, None]]) -> None:
        assert self.nursery is not None, "no step runs during the start-up"
        self.nursery.start_soon(action)

    async def kill(self, name: str) -> None:
        await super().kill(name)
        await trio.lowlevel.checkpoint()  # Hundreds may follow, while real peers wait for replies.

    async def set_fault(self, name: str, fault_name: str, fault: LinkFault) -> None:
        if name == OUTSIDE:
            self.outside_faults.set_fault(fault_name, fault)
        else:
            await super().set_fault(name, fault_name, fault)

    async def clear_fault(self, name: str, fault_name: str) -> None:
        if name == OUTSIDE:
            self.outside_faults.clear_faults(fault_name)
            self.world.network.release(OUTSIDE)
        else:
            await super().clear_fault(name, fault_name)

    def _make_cores(self, cluster: ScenarioCluster) -> NodeCores:
        return ServedCores(cluster, self._tags, self.admission)

    async def _run_until(self, time: float, condition: Callable[[], bool] | None = None) -> None:
        if self.nursery is None:
            await super()._run_until(time, condition)
            return
        await trio.lowlevel.checkpoint()
        while self.now < time and (condition is None or condition()):
            await self.waiters.park()
