"""Steps that write to servers, break their disks, act as their operator, and require recovery."""

import math
import random
from collections.abc import Iterator, Mapping
from contextlib import suppress
from functools import partial
from typing import ClassVar

from swimnomad.base.prose import plural
from swimnomad.errors import OperationError, UsageError
from swimnomad.features.servers.access import Disks, RaftAccess, RaftEvent, ServerControl, Servers
from swimnomad.features.servers.history import (
    ANSWER_TIME,
    AccessOutcome,
    TokenAnswer,
    TokenRequest,
    Workload,
    WorkloadStarted,
)
from swimnomad.products.program import OWN_AGENT, Program
from swimnomad.scenario.facts.faults import FaultKind
from swimnomad.scenario.spec.capabilities import capabilities, supports
from swimnomad.scenario.spec.cluster import DiskCrash
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.spec.quantities import Duration, Targets
from swimnomad.scenario.spec.targets import is_random
from swimnomad.scenario.spec.units import show_seconds, show_short
from swimnomad.scenario.steps.base.agenda import nothing, to_nanoseconds
from swimnomad.scenario.steps.base.backend import ForcedLeaves, ability
from swimnomad.scenario.steps.base.check_context import wrong_views
from swimnomad.scenario.steps.base.step import NodeStep, StepKind
from swimnomad.scenario.steps.base.step_context import StepContext
from swimnomad.scenario.steps.base.step_traits import FaultLook, Requirement, rounds_in
from swimnomad.scenario.steps.base.survey import Survey
from swimnomad.scenario.steps.boots import RestartStep
from swimnomad.scenario.steps.machines import MachineFault
from swimnomad.scenario.steps.nodes import ResumeStep
lazy from swimnomad.features.servers.workload import Clients
lazy from swimnomad.scenario.steps.wan_pool import force_leave_refusal

RECOVERY_POLL = 0.5
STEADY_TIME = 2.0
"""Seconds for which a recovered cluster must stay so, since it takes time to notice a fault."""
REJOIN_INTERVAL = 20.0
"""Seconds after which an operator joins the nodes again, while their member lists are wrong."""


def _write_key(field: str) -> str:
    return {"lasting": "for", "source": "from"}.get(field, field)


class WriteStep(StepKind, frozen=True, tag="write", rename=_write_key):
    """Runs clients that write and read ACL tokens, while the following steps run.

    Together they send `rate` requests per second `for` a time, to any node, even a dead one. They
    keep that rate while requests hang, unless `clients` limits the number of concurrent requests.
    With `from`, such as a zone, they use only the agents there, which must reach a leader.
    """

    NEEDS: ClassVar = RaftAccess
    SHORT: ClassVar[str] = "rate"
    LIVE: ClassVar[str] = "over HTTP"
    RANGES: ClassVar[Mapping[str, tuple[int, int]]] = {"rate": (1, 1000), "clients": (1, 1000)}
    NEEDS_RAFT: ClassVar[bool] = True
    WRITES: ClassVar[bool] = True
    DISTURBS: ClassVar[bool] = False
    rate: int = 10
    lasting: Duration = 30.0
    clients: int | None = None
    source: Targets = ()

    def problems(self, survey: Survey, key: str) -> Problems:
        if any(map(is_random, self.source)):
            yield Problem(f"{key}.from", "expected a zone, `clients`, node names or globs")
        if len(survey.cluster.sizes) > 1 or survey.cluster.labels:
            yield Problem(key, "not supported with several regions or labelled clusters")

    def text(self, who: str) -> str:
        source = f" from {', '.join(self.source)}" if self.source else ""
        at_most = "up to " if self.clients else ""
        return f"send {at_most}{plural(self.rate, 'client request')} per second{source}"

    async def do(self, run: StepContext, place: str) -> tuple[str, ...]:
        """Schedule all requests. Each one's kind and server are picked when it is due."""
        title, backend = f"{place} (write)", run.backend
        rng = random.Random(run.rng.getrandbits(64))
        clients = Clients(self.clients, place, backend, run.stream, rng, self.source)
        start = backend.now
        workload = Workload(
            place,
            ", ".join(self.source) or None,
            clients.prefix,
            start,
            start + self.lasting,
            self.source or ("*",),
        )
        run.stream.emit(WorkloadStarted(start, workload))
        turns = rounds_in(self.lasting * self.rate)

        async def send(turn: int) -> None:
            await clients.turn()
            if turn + 1 < turns:
                backend.do_at(
                    to_nanoseconds(start + (turn + 1) / self.rate), partial(send, turn + 1)
                )

        if turns:
            backend.do_at(start, partial(send, 0))
        else:
            run.note_no_effect("`for` is too short for one request at this `rate`")
        # By then the last request has been answered, or has timed out.
        end = start + self.lasting + ANSWER_TIME
        run.agenda.add(end, title, nothing, disturbs=False)
        return ()


class DiskStep(MachineFault, frozen=True, tag="disk"):
    """Injects disk faults into servers. A later step replaces an earlier one.

    `slow` adds that much time to every write. With `frozen: true` no write completes, and with
    `full: true` writes fail. `crash` is what a crash does to the latest write: `keep`, `lose` (a
    power cut loses everything that was not synced) or `tear` (half of it is written). The fault
    ends after `for`, or on `heal`, and a waiting write then completes. `every` and `times` make it
    recur.
    """

    NEEDS: ClassVar = Disks
    IS_UNIVERSAL: ClassVar[bool] = True
    FAULT: ClassVar = FaultKind("disk", affects_gossip=False)  # Gossip never waits for a disk.
    LOOK: ClassVar = FaultLook("disk fault", "host")
    LIVE: ClassVar[str] = "only on hosts, without `crash`; `slow` and `frozen` need strace"
    UNDO_ORDER: ClassVar[int] = 1
    NEEDS_RAFT: ClassVar[bool] = True
    RECURS: ClassVar[bool] = True
    crash: DiskCrash = "keep"
    full: bool = False
    slow: Duration = 0.0
    frozen: bool = False
    lasting: Duration | None = None
    every: Duration | None = None
    times: int | None = None

    @property
    def fault_kind(self) -> FaultKind:
        kind = super().fault_kind
        if self.full or self.frozen:
            noun = "a full disk" if self.full else "a frozen disk"
            return kind._replace(noun=noun, stops_raft=True)
        return kind._replace(noun="a slow disk") if self.slow else kind

    @property
    def delay_per_write(self) -> float:
        """Seconds added to each write; infinite if the disk is frozen."""
        return math.inf if self.frozen else self.slow

    def problems(self, survey: Survey, key: str) -> Problems:
        if self.crash == "keep" and not self.full and not self.delay_per_write:
            yield Problem(key, "expected at least one of slow, frozen, full and crash")
        if self.frozen and self.slow:
            yield Problem(f"{key}.frozen", "cannot be combined with slow")
        is_real = supports(survey.on, Disks) and not capabilities(survey.on).is_simulated
        if self.crash != "keep" and is_real:
            yield Problem(f"{key}.crash", f"not supported on {survey.on}; it works on sim")
        product = survey.cluster.definition
        if is_real and survey.cluster.main_program == OWN_AGENT != Program(product=product.name):
            text = f"swimnomad's agent treats its disk differently from {product.title}"
            yield Problem(key, f"{text}; use --on sim, or run the product with --program")

    def requirements(self) -> Iterator[Requirement]:
        if self.delay_per_write:
            yield "strace"
        if self.full:
            yield "small-disk"

    def select(self, run: StepContext) -> tuple[str, ...]:
        names = run.choose(self.target, among=run.facts.nodes.places.servers)
        if client := next(
            (name for name in names if name not in run.facts.nodes.places.servers), None
        ):
            raise UsageError(f"{client} is a client, and so has no Raft log")
        return names

    async def act(self, run: StepContext, name: str, place: str) -> None:
        await ability(run.backend, Disks).set_disk(
            name, crash=self.crash, full=self.full, slow=self.delay_per_write
        )

    async def undo(self, run: StepContext, name: str) -> None:
        await DiskStep((name,)).act(run, name, "")

    def text(self, who: str) -> str:
        """Describe the most severe fault, followed by any others in parentheses."""
        crashes = f"crashes {self.crash} unsynced writes"
        delay = f"by {show_short(self.slow)} per write"
        others = [] if self.crash == "keep" else [crashes]
        if self.full:
            text = f"fill the disk of {who}"
            if self.delay_per_write:
                others.insert(0, "also frozen" if self.frozen else f"also slowed {delay}")
        elif self.frozen:
            text = f"freeze the disk of {who}"
        elif self.slow:
            text = f"slow the disk of {who} {delay}"
        else:
            return f"make {crashes} on {who}"
        return f"{text} ({'; '.join(others)})" if others else text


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
        for name in [*facts.nodes.current, *facts.nodes.clients]:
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
    lives = facts.nodes.lives
    # A step that is still in progress, such as `churn`, may stop a node during any `await`.
    for name in (one for one in facts.nodes.running if lives[one] == "running"):
        with suppress(OperationError):
            if facts.lists.converged_since is None and (first := run.seeds(name)[0]) != name:
                await run.backend.join([name], [first])
            for gone in list(facts.nodes.successors):
                if lives[name] != "running":
                    break
                is_failed = facts.lists.views[name].get(gone) == "failed"
                if is_failed and not force_leave_refusal(run, name, gone):
                    await ability(run.backend, ForcedLeaves).force_leave(name, gone, prune=False)
