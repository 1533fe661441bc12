"""Real Nomad clients: emits their status as the leader lists it, and reports their rest."""

from collections.abc import Iterator, Sequence
from contextlib import suppress

import trio

from swimnomad.base.prose import some_names
from swimnomad.clusters.program_node import ProgramNode
from swimnomad.errors import OperationError
from swimnomad.features.clients.facts import ClientsListed, NomadClients
from swimnomad.features.servers.leadership import Leadership
from swimnomad.features.servers.observed import ObservedRaft
from swimnomad.products.agent_settings import heartbeat_settings
from swimnomad.scenario.backends.agents.backend import AgentsBackend
from swimnomad.scenario.backends.agents.watch import ANSWER_TIME, POLL_INTERVAL, SILENCE_MAX
from swimnomad.scenario.backends.shared.feature_parts import FeaturePart
from swimnomad.scenario.backends.shared.quiet_period import ObservedPart
from swimnomad.sim.rest import Calm, Sign, Unrest


class AgentClients(FeaturePart[AgentsBackend]):
    """Polls the leaders for the status of the clients."""

    def __init__(self, backend: AgentsBackend) -> None:
        super().__init__(backend)
        self._facts = backend.facts
        backend.parts.append(ObservedClients(backend, backend.facts, backend.spec))

    async def open(self) -> None:
        """Wait until all clients are ready, or raise `OperationError`."""
        self._backend.watch.keep_running(self._poll_clients)
        clients = self._facts.of(NomadClients)
        while missing := sorted(clients.lives.keys() - clients.ready):
            if self._backend.now > SILENCE_MAX:
                text = f"no leader lists {some_names(missing)} as ready in /v1/nodes"
                raise OperationError(text, may_have_happened=False)
            await trio.sleep(POLL_INTERVAL)

    async def _poll_clients(self) -> None:
        """Follow the status of Nomad's clients, as the leader of each region lists them."""
        names: dict[str, str] = {}  # By node ID, since an earlier node may have had the same name.
        while True:
            for region in list(self._facts.of(Leadership).regions.values()):
                if region.claimant and region.leaderless_since is None:
                    with trio.move_on_after(ANSWER_TIME), suppress(OperationError):
                        await self._read_clients(
                            self._backend.fleet.roster.members[region.claimant], names
                        )
            await trio.sleep(POLL_INTERVAL)

    async def _read_clients(self, leader: ProgramNode, names: dict[str, str]) -> None:
        statuses = {}
        for client in await leader.call_api("GET", "/v1/nodes"):
            name = self._backend.fleet.roster.client_at(client["Name"], client["Address"])
            if name and client["Status"] == "ready":
                names.setdefault(client["ID"], name)
            if client["ID"] in names:
                statuses[names[client["ID"]]] = client["Status"]
        self._backend.stream.emit(ClientsListed(self._backend.now, statuses))


class ObservedClients(ObservedPart):
    """The statuses of the clients."""

    def unrest(self, calm: Calm) -> Iterator[Unrest]:
        servers = ObservedRaft(self._backend, self._facts, self._cluster)
        heartbeats = heartbeat_settings(self._cluster.agent_values)
        count = len(self._facts.nodes.clients)
        led = [
            name
            for names, views in servers.groups(calm)
            if any(view.leader for view in views)
            for name in names
        ]
        if led and (wrong := self._wrong_clients(led)):
            patience = servers.reaction_time + heartbeats.settling_time(count)
            yield Unrest("the statuses of the clients to settle", patience, wrong, Sign.MISJUDGED)
        yield from self._quiet("missed heartbeats", calm.since, heartbeats.silence_max(count))

    def _wrong_clients(self, servers: Sequence[str]) -> int:
        """Return how many clients are not ready exactly if they run and reach these servers."""
        clients, cuts = self._facts.of(NomadClients), self._facts.faults.active_cuts()

        def is_heard(client: str) -> bool:
            return any(not any(cut.separates(client, one) for cut in cuts) for one in servers)

        return sum(
            (life == "running" and is_heard(name)) != (name in clients.ready)
            for name, life in clients.lives.items()
        )
