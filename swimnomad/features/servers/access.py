"""How steps and checks reach the servers, on any backend."""

from collections.abc import Callable, Sequence
from typing import Literal, Protocol, runtime_checkable

from swimnomad.features.servers.history import Then, TokenRequest
from swimnomad.protocol.cluster_views import RaftInfo
from swimnomad.scenario.spec.cluster import DiskCrash
from swimnomad.scenario.steps.base.backend import Backend, ability


@runtime_checkable
class RaftAccess(Protocol):
    """A backend, or its part, that can query Raft servers, and send them client requests."""

    async def raft_views(self, names: Sequence[str]) -> dict[str, RaftInfo]:
        """Return the Raft state of running servers, skipping any that are unresponsive."""
        ...

    def ask(self, name: str, request: TokenRequest, then: Then, *, is_local: bool = False) -> None:
        """Send a client request to a node, running or not, with a timeout of `ANSWER_TIME`.

        A client that `is_local` is on the node's side of any partition.
        """
        ...


async def leading(backend: Backend, names: Sequence[str]) -> str | None:
    """Return the leader among some running servers, or None.

    A partitioned leader may briefly still claim to lead, so the highest term wins. A real leader
    that is too busy to reply counts if its followers name it.
    """
    views = await ability(backend, RaftAccess).raft_views(names)
    claims = [(view.term, name) for name, view in views.items() if view.leader == name]
    silent = set(names) - views.keys()
    claims += [
        (view.term, name) for view in views.values() for name in silent if view.leader == name
    ]
    return max(claims)[1] if claims else None


RaftEvent = Literal["election", "leader", "peers"]


@runtime_checkable
class Disks(Protocol):
    """A backend that controls its nodes' disks."""

    async def set_disk(self, name: str, *, crash: DiskCrash, full: bool, slow: float) -> None:
        """Replace the faults of a node's disk; the arguments match the `disk` step."""
        ...


@runtime_checkable
class ServerControl(Protocol):
    """A backend that sees inside its Raft servers."""

    def servers(self) -> Servers: ...


class Servers(Protocol):
    """The Raft servers of such a backend. `on_refusal` gets the reason if a request is rejected."""

    async def next_event(self, event: RaftEvent, limit: float) -> str | None:
        """Return the next server that has this event, or None at the time `limit`."""
        ...

    def transfer_leadership(self, name: str, on_refusal: Callable[[str], None]) -> None:
        """Ask the leader of a server's region to hand over to it."""
        ...

    def remove_peer(self, name: str, on_refusal: Callable[[str], None]) -> None:
        """Ask the leader of a server's region to remove it from Raft."""
        ...

    def repair_of(self, name: str) -> Literal["same", "empty", "empty-log"]:
        """Return the data with which the manual advises to run a server."""
        ...

    def problem(self, names: Sequence[str]) -> str:
        """Return why these servers are not exactly the voters under one leader, or ""."""
        ...
