"""The `sim` backend of a served cluster, whose time passes by itself, as on real agents."""

from collections.abc import Mapping, Sequence

from swimnomad.base.fault_table import FaultTable
from swimnomad.base.faults import LinkFault
from swimnomad.base.names import OUTSIDE, Address
from swimnomad.base.texts import printable
from swimnomad.errors import OperationError
from swimnomad.features.clients.on_sim import ClientBackend
from swimnomad.protocol.cluster_views import OutsideReport
from swimnomad.protocol.swim.inputs import JoinTarget
from swimnomad.scenario.backends.sim.backend import SimBackend
from swimnomad.scenario.backends.sim.node_cores import NodeCores
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.tools.served.gossip.admission import Admission
from swimnomad.tools.served.gossip.cores import ServedCores
from swimnomad.tools.served.gossip.gateway import GossipGateway


class ServedBackend(SimBackend):
    """A simulated cluster that real members can join.

    Attributes:
        gateway: Its real gossip ports; None while they are closed.
    """

    def __init__(self, stream: EventStream, seed: int, tags: Mapping[str, str]) -> None:
        super().__init__(stream, seed, has_journal=False)
        self.admission, self.outside_faults = Admission(), FaultTable()
        self.gateway: GossipGateway | None = None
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

    async def kill(self, name: str) -> None:
        await super().kill(name)
        await self.wait_until(self.now)  # Hundreds may follow, while real peers wait.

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

    def _start_rejoins(self, cluster: ScenarioCluster) -> None:
        """Start no rejoins, since real peers would not understand their simulated state."""

    def _make_cores(self, cluster: ScenarioCluster) -> NodeCores:
        return ServedCores(cluster, self._tags, self.admission)


class ServedServers(ServedBackend, ClientBackend):
    """A served cluster with Raft, to which Nomad's clients can be added."""
