"""Sends an operator's requests to the members of a modelled cluster, and waits for their ends."""

from collections.abc import Awaitable, Callable, Sequence

from swimnomad.errors import OperationError
from swimnomad.scenario.backends.model.nodes import NodeArrays
from swimnomad.sim.model.cluster import ModelCluster
from swimnomad.sim.model.loops import kinds

POLLS_PER_GOSSIP = 10
"""How often a request is looked at in each gossip interval."""


class ModelRequests:
    """The requests of one run. Each raises `OperationError` where a real agent reports an error."""

    def __init__(
        self,
        cluster: ModelCluster,
        nodes: NodeArrays,
        wait_until: Callable[[float], Awaitable[None]],
    ) -> None:
        self._cluster, self._nodes, self._wait_until = cluster, nodes, wait_until
        self._poll = (cluster.config.swim.gossip_interval or 1.0) / POLLS_PER_GOSSIP

    async def join(self, names: Sequence[str], seeds: Sequence[str]) -> None:
        """Let nodes join each seed in turn. On Serf, they then broadcast a join intent."""
        cluster, members = self._cluster, self._nodes.numbers_of(names)
        carriers = cluster.tables["carriers"]
        carriers["was_answered"][members] = False
        for seed in self._nodes.numbers_of(seeds).tolist():
            cluster.command(kinds.JOIN, members.tolist(), target=seed)
            while (end := float(carriers["join_ends"][members].max())) > cluster.now:
                await self._wait_until(min(end, cluster.now + self._poll))
        was_answered = carriers["was_answered"][members]
        if cluster.tables.pool.settings.has_serf:
            cluster.command(kinds.ANNOUNCE_JOIN, members[was_answered].tolist())
        if not was_answered.all():
            text = f"{names[was_answered.argmin()]} could not join: no address answered"
            raise OperationError(text, may_have_happened=False)

    async def force_leave(self, by: str, name: str, *, prune: bool) -> None:
        """Let the node `by` broadcast a leave intent for another node."""
        member, subject = self._nodes.number_of(by), self._nodes.number_of(name)
        self._cluster.command(kinds.FORCE_LEAVE, [member], int(prune), subject)
        await self._wait_until_sent(f"force-leave at {by}", member, kinds.LEAVE_INTENT, subject)

    async def set_tags(self, name: str) -> None:
        """Let a node broadcast that it is alive, with a new incarnation."""
        member = self._nodes.number_of(name)
        self._cluster.command(kinds.SET_TAGS, [member])
        await self._wait_until_sent(f"tags at {name}", member, kinds.ALIVE_MESSAGE, member)

    async def _wait_until_sent(self, request: str, member: int, kind: int, subject: int) -> None:
        """Wait until a member has sent its message about a subject often enough."""
        cluster = self._cluster
        limit = cluster.now + cluster.tuning_of(member).broadcast_timeout
        while cluster.has_queued(member, kind, subject) and cluster.members["known"][member] > 1:
            if cluster.now >= limit:
                text = f"{request}: timed out waiting for the broadcast to get out"
                raise OperationError(text, may_have_happened=True)
            await self._wait_until(min(limit, cluster.now + self._poll))
