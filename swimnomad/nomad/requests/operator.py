"""Handlers for the operator endpoints: Raft, autopilot, snapshots and the scheduler.

Source: nomad v1.0.4, nomad/operator_endpoint.go.
"""

from collections.abc import Mapping
from functools import partial

from swimnomad.nomad.api import operators as api
from swimnomad.nomad.api.operations import Done
from swimnomad.nomad.config.tags import Server, parse_server
from swimnomad.nomad.interfaces.failures import RequestFailed, coded
from swimnomad.nomad.interfaces.handlers import Handlers
from swimnomad.nomad.routing.replicated import READ_TIME, WRITE_TIME
from swimnomad.nomad.state.archive import BadArchive, digest_of, pack, unpack
from swimnomad.nomad.state.commands import SetAutopilot, SetSchedulerConfig, Written
from swimnomad.nomad.state.tables import Table
lazy from swimnomad.nomad.gossip.core import NomadCore
lazy from swimnomad.nomad.process.services import Services
lazy from swimnomad.nomad.routing.forwarding import Forwarding
lazy from swimnomad.nomad.routing.replicated import Replicated

OLD_RAFT = "all servers must have raft_protocol set to 3 or higher to use this endpoint"


RESTORE_TIME = 300.0
"""Timeout in seconds for committing a restore."""


class OperatorRequests:
    """A server's handlers for the operator endpoints."""

    def __init__(
        self,
        core: NomadCore,
        services: Services,
        forwarding: Forwarding,
        replicated: Replicated,
    ) -> None:
        self._core = core
        self._services = services
        self._forwarding = forwarding
        self._replicated = replicated
        self._consensus = replicated.consensus

    def handlers(self) -> Handlers:
        """Return the handler for each request class."""
        return {
            api.OperatorRaftGetConfiguration: self.raft_configuration,
            api.OperatorRaftRemovePeerByAddress: self.remove_by_address,
            api.OperatorRaftRemovePeerByID: self.remove_by_id,
            api.OperatorTransferLeadershipToPeer: self.transfer_leadership,
            api.OperatorAutopilotGetConfiguration: self.autopilot,
            api.OperatorAutopilotSetConfiguration: self.set_autopilot,
            api.OperatorSchedulerGetConfiguration: self.scheduler,
            api.OperatorSchedulerSetConfiguration: self.set_scheduler,
            api.OperatorServerHealth: self.health,
        }

    async def raft_configuration(
        self, request: api.OperatorRaftGetConfiguration
    ) -> api.RaftConfiguration:
        """Return the Raft configuration."""
        return await self._forwarding.to_leader(request, self._raft_configuration)

    def _raft_configuration(self) -> api.RaftConfiguration:
        known = self._known_servers()
        leader = self._consensus.leader
        servers = []
        for peer in self._consensus.configuration:
            server = known.get(str(peer.address))
            servers.append(
                api.ConfiguredServer(
                    id=peer.id,
                    node="(unknown)" if server is None else server.name,
                    address=str(peer.address),
                    leader=peer.address == leader,
                    voter=peer.is_voter,
                    raft_protocol="unknown" if server is None else str(server.raft_version),
                )
            )
        return api.RaftConfiguration(servers=tuple(servers) or None)

    def _known_servers(self) -> Mapping[str, Server]:
        """Return the region's servers by Raft address, in any status."""
        servers = map(parse_server, self._core.serf.members.values())
        return {
            str(server.address): server
            for server in servers
            if server is not None and server.region == self._core.region
        }

    async def remove_by_address(self, request: api.OperatorRaftRemovePeerByAddress) -> Done:
        """Remove a Raft peer by address."""
        remove = partial(self._remove, "address", request.address)
        return await self._forwarding.at_leader(request, remove)

    async def remove_by_id(self, request: api.OperatorRaftRemovePeerByID) -> Done:
        """Remove a Raft peer by ID."""
        return await self._forwarding.at_leader(request, partial(self._remove, "id", request.id))

    async def _remove(self, what: str, text: str) -> Done:
        peer_id = self._id_of(what, text)
        await self._consensus.remove_server(peer_id, self._services.now() + WRITE_TIME)
        return Done()

    def _id_of(self, what: str, text: str) -> str:
        """Return the ID of the peer whose `id` or `address` field equals `text`."""
        for peer in self._consensus.configuration:
            if str(getattr(peer, what)) == text:
                return peer.id
        raise RequestFailed(f'{what} "{text}" was not found in the Raft configuration')

    async def transfer_leadership(self, request: api.OperatorTransferLeadershipToPeer) -> Done:
        """Transfer leadership to another server."""
        return await self._forwarding.at_leader(request, lambda: self._transfer(request))

    async def _transfer(self, request: api.OperatorTransferLeadershipToPeer) -> Done:
        target: str | None = None
        try:
            if request.id:
                target = self._id_of("id", request.id)
            elif request.address:
                target = self._id_of("address", request.address)
        except RequestFailed as error:  # For a removal, Nomad returns the same text with 500.
            raise coded(400, str(error)) from None
        await self._consensus.transfer_leadership(target, self._services.now() + WRITE_TIME)
        return Done()

    async def autopilot(
        self, request: api.OperatorAutopilotGetConfiguration
    ) -> api.AutopilotConfig:
        """Return the autopilot configuration."""

        async def look() -> api.AutopilotConfig:
            if not request.stale:
                await self._consensus.read_index(self._services.now() + READ_TIME)
            config = self._replicated.state.autopilot
            if config is None:
                raise RequestFailed("autopilot config not initialized yet")
            return config

        return await self._forwarding.at_leader(request, look)

    async def set_autopilot(self, request: api.OperatorAutopilotSetConfiguration) -> bool:
        """Update the autopilot configuration; return False if the check-and-set failed."""

        async def write() -> bool:
            command = SetAutopilot(request.config, cas=request.cas)
            outcome = await self._replicated.write(command, self._services.now())
            return isinstance(outcome, Written)

        return await self._forwarding.at_leader(request, write)

    async def scheduler(
        self, request: api.OperatorSchedulerGetConfiguration
    ) -> api.SchedulerConfigFound:
        """Return the scheduler configuration."""
        replicated = self._replicated

        def look() -> api.SchedulerConfigFound:
            config = replicated.state.scheduler
            return api.SchedulerConfigFound(
                scheduler_config=config, **replicated.about(config.modify_index)
            )

        read = partial(replicated.read, request, (Table.SCHEDULER,), look, self._services)
        return await self._forwarding.at_leader(request, read)

    async def set_scheduler(
        self, request: api.OperatorSchedulerSetConfiguration
    ) -> api.SchedulerConfigWritten:
        """Update the scheduler configuration."""

        async def write() -> api.SchedulerConfigWritten:
            command = SetSchedulerConfig(request.config, cas=request.cas)
            outcome = await self._replicated.write(command, self._services.now())
            if isinstance(outcome, Written):
                return api.SchedulerConfigWritten(updated=True, index=outcome.index)
            return api.SchedulerConfigWritten(index=self._replicated.state.last_index)

        return await self._forwarding.at_leader(request, write)

    async def health(self, request: api.OperatorServerHealth) -> api.RegionHealth:
        """Return the leader's view of server health."""
        return await self._forwarding.to_leader(request, self._health)

    def _health(self) -> api.RegionHealth:
        servers = self._core.servers.local_peers.values()
        if any(server.raft_version < 3 for server in servers):
            raise RequestFailed(OLD_RAFT)
        return self._replicated.health()


class SnapshotRequests:
    """A server's handlers for snapshot save and restore.

    Any server can save a stale snapshot.
    """

    def __init__(self, services: Services, forwarding: Forwarding, replicated: Replicated) -> None:
        self._services = services
        self._forwarding = forwarding
        self._replicated = replicated

    def handlers(self) -> Handlers:
        """Return the handler for each request class."""
        return {
            api.OperatorSnapshotSave: self.save,
            api.OperatorSnapshotRestore: self.restore,
        }

    async def save(self, request: api.OperatorSnapshotSave) -> api.SnapshotSaved:
        """Save the replicated state as a snapshot archive."""
        return await self._forwarding.at_leader(request, lambda: self._save(request))

    async def _save(self, request: api.OperatorSnapshotSave) -> api.SnapshotSaved:
        deadline = self._services.now() + READ_TIME
        saved = await self._replicated.consensus.save_snapshot(deadline, stale=request.stale)
        try:
            archive = await self._services.compute(partial(pack, saved, self._services.wall_time()))
        except BadArchive as error:
            raise RequestFailed(str(error)) from None
        digest = await self._services.compute(partial(digest_of, archive))
        about = self._replicated.about(saved.index)
        return api.SnapshotSaved(archive=archive, digest=digest, **about)

    async def restore(self, request: api.OperatorSnapshotRestore) -> api.SnapshotRestored:
        """Replace the replicated state with the contents of a snapshot archive."""
        return await self._forwarding.at_leader(request, lambda: self._restore(request))

    async def _restore(self, request: api.OperatorSnapshotRestore) -> api.SnapshotRestored:
        try:
            backup = await self._services.compute(partial(unpack, request.archive))
        except BadArchive as error:
            text = f"failed to restore from snapshot: {error}"
            raise RequestFailed(text, status=400) from None
        deadline = self._services.now() + RESTORE_TIME
        await self._replicated.consensus.restore_snapshot(backup.state, deadline)
        return api.SnapshotRestored(**self._replicated.about(self._replicated.state.last_index))
