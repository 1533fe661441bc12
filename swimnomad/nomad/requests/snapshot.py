"""Handlers for saving and restoring snapshots. Any server can save a stale snapshot.

Source: nomad v1.0.4, nomad/operator_endpoint.go, snapshotSave, snapshotRestore.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from swimnomad.nomad.api.operators import (
    OperatorSnapshotRestore,
    OperatorSnapshotSave,
    SnapshotRestored,
    SnapshotSaved,
)
from swimnomad.nomad.interfaces.failures import RequestFailed
from swimnomad.nomad.interfaces.handlers import Handlers
from swimnomad.nomad.routing.replicated import READ_TIME
from swimnomad.nomad.state.archive import BadArchive, digest_of, pack, unpack

if TYPE_CHECKING:
    from swimnomad.nomad.process.services import Services
    from swimnomad.nomad.routing.forwarding import Forwarding
    from swimnomad.nomad.routing.replicated import Replicated

RESTORE_TIME = 300.0
"""Timeout in seconds for committing a restore."""


class SnapshotRequests:
    """A server's handlers for snapshot save and restore."""

    def __init__(self, services: Services, forwarding: Forwarding, replicated: Replicated) -> None:
        self._services = services
        self._forwarding = forwarding
        self._replicated = replicated

    def handlers(self) -> Handlers:
        """Return the handler for each request class."""
        return {
            OperatorSnapshotSave: self.save,
            OperatorSnapshotRestore: self.restore,
        }

    async def save(self, request: OperatorSnapshotSave) -> SnapshotSaved:
        """Save the replicated state as a snapshot archive."""
        return await self._forwarding.at_leader(request, lambda: self._save(request))

    async def _save(self, request: OperatorSnapshotSave) -> SnapshotSaved:
        deadline = self._services.now() + READ_TIME
        saved = await self._replicated.consensus.save_snapshot(deadline, stale=request.stale)
        try:
            archive = await self._services.compute(partial(pack, saved, self._services.wall_time()))
        except BadArchive as error:
            raise RequestFailed(str(error)) from None
        digest = await self._services.compute(partial(digest_of, archive))
        about = self._replicated.about(saved.index)
        return SnapshotSaved(archive=archive, digest=digest, **about)

    async def restore(self, request: OperatorSnapshotRestore) -> SnapshotRestored:
        """Replace the replicated state with the contents of a snapshot archive."""
        return await self._forwarding.at_leader(request, lambda: self._restore(request))

    async def _restore(self, request: OperatorSnapshotRestore) -> SnapshotRestored:
        try:
            backup = await self._services.compute(partial(unpack, request.archive))
        except BadArchive as error:
            text = f"failed to restore from snapshot: {error}"
            raise RequestFailed(text, status=400) from None
        deadline = self._services.now() + RESTORE_TIME
        await self._replicated.consensus.restore_snapshot(backup.state, deadline)
        return SnapshotRestored(**self._replicated.about(self._replicated.state.last_index))
