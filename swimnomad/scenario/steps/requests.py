"""Steps that send requests to the cluster: events, queries, keys, writes, junk."""

from __future__ import annotations

import random
from collections.abc import Mapping
from typing import ClassVar

import msgspec

from swimnomad.errors import OperationError
from swimnomad.protocol.serf.inputs import KeyAction
from swimnomad.protocol.serf.sent_queries import RELAY_FACTOR_MAX
from swimnomad.scenario.runtime.clients import Clients
from swimnomad.scenario.runtime.fault_log import Fault
from swimnomad.scenario.runtime.kinds import NodeStep, StepKind, Survey, word_of
from swimnomad.scenario.runtime.observer import Life
from swimnomad.scenario.runtime.step_context import StepContext
from swimnomad.scenario.runtime.tokens import ANSWER_TIME
from swimnomad.scenario.spec.cluster import Targets
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.spec.quantities import Duration

KEY_ATTEMPTS_MAX = 20
"""How often everybody is asked to change keys until the step fails: a query may miss somebody."""
ROUNDING = 1e-9


class EventStep(StepKind, frozen=True, tag="event"):
    """Broadcasts a user event `name` with `payload` from `target` (a random node, if absent)."""

    SHORT: ClassVar[str] = "name"
    LIVE: ClassVar[str] = "`PUT /v1/swimnomad/event`"
    TAKES_TIME: ClassVar[bool] = True
    DISTURBS: ClassVar[bool] = False
    TEXT: ClassVar[str] = "send event {step.name} from {who}"
    name: str
    payload: str = ""
    target: Targets = ("random",)

    async def do(self, run: StepContext, place: str) -> tuple[str, ...]:
        """From each of them."""
        names = run.choose(self.target, "running")
        run.facts.asked[word_of(type(self)), self.name] = run.backend.now
        for name in names:
            await self.send(run, name)
        return names

    async def send(self, run: StepContext, name: str) -> None:
        """Send it from one node."""
        await run.backend.send_event(name, self.name, self.payload.encode())


class QueryStep(EventStep, frozen=True, tag="query"):
    """Lets `target` (a random node, if absent) ask all nodes the query `name` with `payload`.

    The step waits until the query's time is up. `relay`: each reply also goes through so many
    others.
    """

    LIVE: ClassVar[str] = "`PUT /v1/swimnomad/query`"
    RANGES: ClassVar[Mapping[str, tuple[int, int]]] = {"relay": (0, RELAY_FACTOR_MAX)}
    TEXT: ClassVar[str] = "send query {step.name} from {who}"
    relay: int = 0

    async def send(self, run: StepContext, name: str) -> None:
        """Ask it from one node."""
        await run.backend.query(name, self.name, self.payload.encode(), self.relay)


class KeyRotateStep(NodeStep, frozen=True, tag="key-rotate"):
    """Gives all nodes a new gossip key, has them use it, and forget the old one.

    `target` (a random node, if absent) asks for each, up to 20 times until all nodes have done it.
    Needs `encrypt`.
    """

    LIVE: ClassVar[str] = "`/v1/agent/keyring`"
    LIVES: ClassVar[tuple[Life, ...]] = ("running",)
    TAKES_TIME: ClassVar[bool] = True
    DISTURBS: ClassVar[bool] = False
    TEXT: ClassVar[str] = "rotate the gossip key from {who}"
    target: Targets = ("random",)

    def problems(self, survey: Survey, key: str) -> Problems:
        """One cluster, with keys."""
        if not survey.cluster.encrypt:
            yield Problem(key, "the nodes have no keys; set cluster.encrypt: true")
        if survey.cluster.labels:
            yield Problem(key, "found several clusters; keys are rotated where there is one")

    async def act(self, run: StepContext, name: str, place: str) -> None:
        """Each change is complete before the next begins."""
        old, run.key = run.key, run.rng.randbytes(len(run.key))
        await self._change(run, name, KeyAction.INSTALL, run.key)
        await self._change(run, name, KeyAction.USE, run.key)
        await self._change(run, name, KeyAction.REMOVE, old)

    async def _change(self, run: StepContext, name: str, action: KeyAction, key: bytes) -> None:
        """Ask until all nodes have done it, as an operator must before the next change."""
        for attempt in range(KEY_ATTEMPTS_MAX):
            try:
                await run.backend.change_keys(name, action, key)
                return
            except OperationError:
                if attempt == KEY_ATTEMPTS_MAX - 1:
                    raise


class TagsStep(NodeStep, frozen=True, tag="tags"):
    """Sets (`set`) and removes (`remove`) tags. An agent's tags are part of its configuration."""

    SHORT: ClassVar[str] = ""
    LIVE: ClassVar[str] = ""
    LIVES: ClassVar[tuple[Life, ...]] = ("running",)
    ENDED_BY: ClassVar[str] = "tags again"
    TAKES_TIME: ClassVar[bool] = True
    DISTURBS: ClassVar[bool] = False
    TEXT: ClassVar[str] = "change the tags of {who}"
    set: dict[str, str] = msgspec.field(default_factory=dict)
    remove: Targets = ()

    def problems(self, survey: Survey, key: str) -> Problems:
        """A change."""
        if not self.set and not self.remove:
            yield Problem(key, "found no change; allowed are set, remove")

    async def act(self, run: StepContext, name: str, place: str) -> None:
        """See `Backend.set_tags`."""
        await run.backend.set_tags(name, self.set, self.remove)


class WriteStep(StepKind, frozen=True, tag="write"):
    """Lets `clients` write and read ACL tokens while the following steps are done.

    Together they ask any server, dead ones included, `rate` times a second for `for`.
    """

    SHORT: ClassVar[str] = "rate"
    LIVE: ClassVar[str] = "over HTTP"
    RANGES: ClassVar[Mapping[str, tuple[int, int]]] = {"rate": (1, 1000), "clients": (1, 1000)}
    NEEDS_RAFT: ClassVar[bool] = True
    DISTURBS: ClassVar[bool] = False
    TEXT: ClassVar[str] = "send {step.rate} client requests per second"
    rate: int = 10
    lasting: Duration = 30.0
    clients: int = 5

    def problems(self, survey: Survey, key: str) -> Problems:
        """Clients know the servers of one region."""
        if len(survey.cluster.sizes) > 1 or survey.cluster.labels:
            yield Problem(key, "found several clusters or regions; clients know the servers of one")

    async def do(self, run: StepContext, place: str) -> tuple[str, ...]:
        """Schedule every request now; what it is, and to which server, is drawn when it is due."""
        title, backend = f"{place} (write)", run.backend
        rng = random.Random(run.rng.getrandbits(64))
        clients = Clients(self.clients, place, backend, run.facts, rng)
        start = backend.now
        for turn in range(int(self.lasting * self.rate + ROUNDING)):
            run.agenda.add(start + turn / self.rate, title, clients.turn, disturbs=False)
        # By then the last one has its answer, or will never have one.
        end = start + self.lasting + ANSWER_TIME
        run.agenda.add(end, title, _nothing, disturbs=False)
        return ()


class FloodStep(StepKind, frozen=True, tag="flood"):
    """Sends junk to `target` from outside while the following steps are done.

    `rate` datagrams a second to each, of `size` bytes, for `for`.
    """

    SHORT: ClassVar[str] = "target"
    LIVE: ClassVar[str] = "from a UDP socket"
    RANGES: ClassVar[Mapping[str, tuple[int, int]]] = {"rate": (1, 100_000), "size": (1, 65_507)}
    TEXT: ClassVar[str] = "flood {who} with {step.rate} junk packets per second"
    target: Targets
    rate: int = 1000
    size: int = 512
    lasting: Duration = 10.0

    async def do(self, run: StepContext, place: str) -> tuple[str, ...]:
        """The run lasts until it ends."""
        names = run.choose(self.target)
        rng = random.Random(run.rng.getrandbits(64))
        for name in names:
            await run.backend.flood(name, self.rate, self.size, self.lasting, rng)
        end = run.backend.now + self.lasting
        run.facts.faults.add(Fault("flood", run.backend.now, frozenset(names), end=end))
        run.agenda.add(end, f"{place} (flood)", _nothing)
        return names


class AnnounceStep(NodeStep, frozen=True, tag="announce"):
    """Tells nodes from outside of `count` servers (3, if absent) that do not exist."""

    LIVE: ClassVar[str] = ""
    RANGES: ClassVar[Mapping[str, tuple[int, int]]] = {"count": (1, 100)}
    TEXT: ClassVar[str] = "announce nonexistent servers to {who}"
    count: int = 3

    async def act(self, run: StepContext, name: str, place: str) -> None:
        """As a hostile sender may."""
        await run.backend.announce(name, self.count)


async def _nothing() -> None:
    """The run lasts until here; there is nothing to do."""
