"""Steps that wait for Raft's events, act as an operator of servers, and require their recovery."""

from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import ClassVar, Literal, Protocol, runtime_checkable

from swimnomad.errors import OperationError
from swimnomad.scenario.facts.history import AccessOutcome, TokenAnswer, TokenRequest
from swimnomad.scenario.spec.quantities import Duration
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.scenario.steps.base.backend import ForcedLeaves, RaftAccess, ability
from swimnomad.scenario.steps.base.check_context import wrong_views
from swimnomad.scenario.steps.base.step import NodeStep, StepKind
from swimnomad.scenario.steps.base.step_context import StepContext
from swimnomad.scenario.steps.base.step_traits import FaultLook
from swimnomad.scenario.steps.boots import RestartStep
from swimnomad.scenario.steps.nodes import ResumeStep
lazy from swimnomad.scenario.steps.wan_pool import force_leave_refusal

RaftEvent = Literal["election", "leader", "peers"]
RECOVERY_POLL = 0.5
STEADY_TIME = 2.0
"""Seconds for which a recovered cluster must stay so, since it takes time to notice a fault."""
REJOIN_INTERVAL = 20.0
"""Seconds after which an operator joins the nodes again, while their member lists are wrong."""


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


def _servers(run: StepContext) -> Servers:
    return ability(run.backend, ServerControl).servers()


class AwaitRaftStep(StepKind, frozen=True, tag="await-raft"):
    """Waits for the next Raft `event`, at most for `limit`, so that a fault can follow it at once.

    The events are `election` (a server campaigns), `leader` (it wins) and `peers` (its peers
    change). `of ID` then selects that server, or a random one if there was no event.
    """

    NEEDS: ClassVar = ServerControl
    NEEDS_RAFT: ClassVar[bool] = True
    TAKES_TIME: ClassVar[bool] = True
    DISTURBS: ClassVar[bool] = False
    SHORT: ClassVar[str] = "event"
    TEXT: ClassVar[str] = "wait for the Raft event {step.event}"
    event: RaftEvent = "leader"
    limit: Duration = 5.0

    async def do(self, run: StepContext, place: str) -> tuple[str, ...]:
        name = await _servers(run).next_event(self.event, run.backend.now + self.limit)
        if name is None:
            run.note_no_effect(f"there was no such event within {show_seconds(self.limit)}")
        return run.choose((name or "random",), among=run.facts.nodes.places.servers)


class PeerStep(NodeStep, frozen=True):
    """Base class for an operator's requests about a running server. They may have no effect."""

    NEEDS: ClassVar = ServerControl
    NEEDS_RAFT: ClassVar[bool] = True
    LIVES: ClassVar = ("running",)


class TransferLeadershipStep(PeerStep, frozen=True, tag="transfer-leadership"):
    """Asks the leader, if there is one, to hand over to a server."""

    LOOK: ClassVar = FaultLook("asked to lead", "host", is_instant=True)
    TEXT: ClassVar[str] = "transfer leadership to {who}"

    async def act(self, run: StepContext, name: str, place: str) -> None:
        _servers(run).transfer_leadership(name, run.note_no_effect)


class RemovePeerStep(PeerStep, frozen=True, tag="remove-peer"):
    """Asks the leader, if there is one, to remove running servers from Raft. It later adds them."""

    LOOK: ClassVar = FaultLook("removed from Raft", "host", is_instant=True)
    TEXT: ClassVar[str] = "remove {who} from Raft"

    async def act(self, run: StepContext, name: str, place: str) -> None:
        _servers(run).remove_peer(name, run.note_no_effect)


class RecoverStep(StepKind, frozen=True, tag="recover"):
    """Undoes all faults, and fails unless the servers recover within `limit`.

    It heals, resumes and restarts, empties damaged logs and copied disks, and forces replaced nodes
    out. While member lists are wrong, it joins the nodes every 20 s. Then each region must have a
    leader, exactly its servers as voters, converged member lists, and a successful write. A peer
    whose server is gone may remain only if no setting removes it.
    """

    RECOVERS_CLUSTER: ClassVar[bool] = True
    NEEDS: ClassVar = ServerControl
    NEEDS_RAFT: ClassVar[bool] = True
    TAKES_TIME: ClassVar[bool] = True
    SHORT: ClassVar[str] = "limit"
    TEXT: ClassVar[str] = "undo all faults to test the recovery"
    limit: Duration = 300.0

    async def do(self, run: StepContext, place: str) -> tuple[str, ...]:
        backend = run.backend
        await self._undo(run, place)
        start = joined_at = troubled_at = backend.now
        while True:
            await backend.wait_until(backend.now + RECOVERY_POLL)
            problem = _problem(run)
            if not problem and backend.now < troubled_at + STEADY_TIME:
                continue
            if not (problem := problem or await _write_problem(run)):
                return ()
            if (troubled_at := backend.now) >= start + self.limit:
                text = f"no recovery within {show_seconds(self.limit)}: {problem}"
                raise OperationError(text, may_have_happened=True)
            if backend.now >= joined_at + REJOIN_INTERVAL:
                await _repair_gossip(run)
                joined_at = backend.now

    async def _undo(self, run: StepContext, place: str) -> None:
        facts = run.facts
        await run.lasting.heal(())
        for name in [name for name, life in facts.nodes.processes.items() if life == "paused"]:
            await ResumeStep((name,)).act(run, name, place)
        await run.backend.wait_until(run.backend.now)  # A server may be exiting on a full disk.
        for name in [*facts.nodes.current, *facts.clients.lives]:
            data = _servers(run).repair_of(name) if name in facts.nodes.places.servers else "same"
            if facts.nodes.processes[name] != "running" or data != "same":
                await RestartStep((name,), data=data).act(run, name, place)


def _problem(run: StepContext) -> str:
    facts = run.facts
    if facts.lists.converged_since is None:
        return wrong_views(facts.lists.converged, facts)
    groups = facts.nodes.groups(
        name for name in facts.nodes.current if name in facts.nodes.places.servers
    )
    return next(filter(None, map(_servers(run).problem, groups)), "")


async def _write_problem(run: StepContext) -> str:
    answers: list[TokenAnswer] = []
    for name in (servers := run.facts.nodes.running_servers):
        request = TokenRequest("create", name="recovered")
        ability(run.backend, RaftAccess).ask(name, request, answers.append)
    while len(answers) < len(servers):
        await run.backend.wait_until(run.backend.now + RECOVERY_POLL)
    failures = (one.why for one in answers if one.outcome is not AccessOutcome.DONE)
    return next((f"a write failed: {why}" for why in failures), "")


async def _repair_gossip(run: StepContext) -> None:
    facts = run.facts
    for name in facts.nodes.running:
        with suppress(OperationError):
            if facts.lists.converged_since is None and (first := run.seeds(name)[0]) != name:
                await run.backend.join([name], [first])
            for gone in facts.nodes.successors:
                is_failed = facts.lists.views[name].get(gone) == "failed"
                if is_failed and not force_leave_refusal(run, name, gone):
                    await ability(run.backend, ForcedLeaves).force_leave(name, gone, prune=False)
