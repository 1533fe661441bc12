"""Steps that send requests to the cluster: events, queries, keys, writes, junk."""

import random
from collections.abc import Mapping, Sequence
from typing import ClassVar, Protocol, runtime_checkable

import msgspec

from swimnomad.errors import OperationError, UsageError
from swimnomad.protocol.serf.inputs import KeyAction
from swimnomad.protocol.serf.sent_queries import RELAY_FACTOR_MAX
from swimnomad.scenario.facts.faults import FaultInjected
from swimnomad.scenario.facts.messages import MessageRefused, MessageSent, NewsKind, QueryTimedOut
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.spec.quantities import Duration, Targets
from swimnomad.scenario.steps.base.agenda import nothing
from swimnomad.scenario.steps.base.backend import SerfRequests, UserEvents, ability
from swimnomad.scenario.steps.base.step import NodeStep, StepKind
from swimnomad.scenario.steps.base.step_context import StepContext
from swimnomad.scenario.steps.base.step_traits import FaultLook
from swimnomad.scenario.steps.base.survey import Survey

KEY_ATTEMPTS_MAX = 20
"""Maximum attempts per keyring change, since a query can miss a node."""


class EventStep(StepKind, frozen=True, tag="event"):
    """Broadcasts the user event `name` with `payload` from `target` (default: a random node)."""

    NEEDS_MEMBER: ClassVar[bool] = True
    NEEDS: ClassVar[type | None] = UserEvents
    SHORT: ClassVar[str] = "name"
    LIVE: ClassVar[str] = "`PUT /v1/swimnomad/event`"
    NEEDS_SERF: ClassVar[bool] = True
    TAKES_TIME: ClassVar[bool] = True
    DISTURBS: ClassVar[bool] = False
    SENDS: ClassVar[NewsKind] = "event"
    TEXT: ClassVar[str] = "send event {step.name} from {who}"
    name: str
    payload: str = ""
    target: Targets = ("random",)

    def problems(self, survey: Survey, key: str) -> Problems:
        product, size = survey.cluster.definition, len(self.payload.encode(errors="replace"))
        if (
            self.SENDS == "event"
            and 0 < (most := product.event_limit(survey.cluster.version)) < size
        ):
            yield Problem(f"{key}.payload", f"{product.title} limits it to {most}B, got {size}B")

    async def do(self, run: StepContext, place: str) -> tuple[str, ...]:
        names = run.choose(self.target, "running")
        start = run.backend.now
        run.stream.emit(MessageSent(start, self.SENDS, self.name, names))
        for name in names:
            try:
                await self.send(run, name)
            except OperationError, UsageError:
                if name == names[0]:  # If it was sent after all, its deliveries show that.
                    run.stream.emit(MessageRefused(run.backend.now, self.SENDS, self.name, start))
                raise
        return names

    async def send(self, run: StepContext, name: str) -> None:
        """Send the event from one node."""
        await ability(run.backend, UserEvents).send_event(name, self.name, self.payload.encode())


class QueryStep(EventStep, frozen=True, tag="query"):
    """Sends the query `name` with `payload` from `target` (default: a random node) to all nodes.

    The step waits for the query's timeout. `relay` is the number of nodes that relay each reply.
    """

    NEEDS: ClassVar = SerfRequests
    LIVE: ClassVar[str] = "`PUT /v1/swimnomad/query`"
    RANGES: ClassVar[Mapping[str, tuple[int, int]]] = {"relay": (0, RELAY_FACTOR_MAX)}
    SENDS: ClassVar[NewsKind] = "query"
    TEXT: ClassVar[str] = "send query {step.name} from {who}"
    relay: int = 0

    async def send(self, run: StepContext, name: str) -> None:
        await ability(run.backend, SerfRequests).query(
            name, self.name, self.payload.encode(), self.relay
        )
        running = run.facts.nodes.with_life("running")
        run.stream.emit(QueryTimedOut(run.backend.now, self.name, running))


class KeyRotateStep(NodeStep, frozen=True, tag="key-rotate"):
    """Installs a new gossip key on all nodes, makes it the primary key, and removes the old one.

    `target` (default: a random node) requests each change, with up to 20 attempts until all nodes
    have applied it. Requires `encrypt`.
    """

    NEEDS_MEMBER: ClassVar[bool] = True
    NEEDS: ClassVar = SerfRequests
    LIVE: ClassVar[str] = "`/v1/agent/keyring`"
    NEEDS_SERF: ClassVar[bool] = True
    LIVES: ClassVar = ("running",)
    TAKES_TIME: ClassVar[bool] = True
    DISTURBS: ClassVar[bool] = False
    TEXT: ClassVar[str] = "rotate the gossip key via {who}"
    target: Targets = ("random",)

    @property
    def changes_settings(self) -> bool:
        return True

    def problems(self, survey: Survey, key: str) -> Problems:
        if not survey.cluster.encrypt:
            yield Problem(key, "gossip encryption is disabled; set cluster.encrypt: true")
        if survey.cluster.labels:
            yield Problem(key, "not supported with several labelled clusters")

    async def act(self, run: StepContext, name: str, place: str) -> None:
        old = run.settings.key
        new = run.settings.key = run.rng.randbytes(len(old))
        await self._change(run, name, KeyAction.INSTALL, new)
        await self._change(run, name, KeyAction.USE, new)
        await self._change(run, name, KeyAction.REMOVE, old)

    async def _change(self, run: StepContext, name: str, action: KeyAction, key: bytes) -> None:
        """Retry a keyring change until all nodes have applied it, as an operator would."""
        for attempt in range(KEY_ATTEMPTS_MAX):
            try:
                await ability(run.backend, SerfRequests).change_keys(name, action, key)
                return
            except OperationError:
                if attempt == KEY_ATTEMPTS_MAX - 1:
                    raise


@runtime_checkable
class Tags(Protocol):
    """A backend that can change the tags of a running node."""

    async def set_tags(self, name: str, changes: Mapping[str, str], remove: Sequence[str]) -> None:
        """Change a node's tags."""
        ...


class TagsStep(NodeStep, frozen=True, tag="tags"):
    """Adds (`set`) and removes (`remove`) tags. Real agents take tags from their configuration."""

    NEEDS_MEMBER: ClassVar[bool] = True
    NEEDS: ClassVar = Tags
    SHORT: ClassVar[str] = ""
    LIVES: ClassVar = ("running",)
    ENDED_BY: ClassVar[str] = "tags again"
    TAKES_TIME: ClassVar[bool] = True
    DISTURBS: ClassVar[bool] = False
    TEXT: ClassVar[str] = "change the tags of {who}"
    set: dict[str, str] = msgspec.field(default_factory=dict)
    remove: tuple[str, ...] = ()

    @property
    def new_tags(self) -> Mapping[str, str]:
        return self.set

    def problems(self, survey: Survey, key: str) -> Problems:
        if not self.set and not self.remove:
            yield Problem(key, "expected at least one of set and remove")

    async def act(self, run: StepContext, name: str, place: str) -> None:
        await ability(run.backend, Tags).set_tags(name, self.set, self.remove)


@runtime_checkable
class Flooding(Protocol):
    """A backend that can send junk to its nodes."""

    async def flood(
        self, name: str, rate: int, size: int, duration: float, rng: random.Random
    ) -> None:
        """Start sending `rate` junk packets of `size` bytes per second, for `duration` seconds."""
        ...


class FloodStep(StepKind, frozen=True, tag="flood"):
    """Floods `target` with junk from outside the cluster, while the following steps run.

    Each node gets `rate` UDP packets of `size` bytes per second, `for` a time.
    """

    NEEDS_MEMBER: ClassVar[bool] = True
    NEEDS: ClassVar = Flooding
    IS_UNIVERSAL: ClassVar[bool] = True
    NOUN: ClassVar[str] = "a packet flood"
    LOOK: ClassVar = FaultLook("packet flood", "link")
    SHORT: ClassVar[str] = "target"
    LIVE: ClassVar[str] = "from a UDP socket"
    RANGES: ClassVar[Mapping[str, tuple[int, int]]] = {"rate": (1, 100_000), "size": (1, 65_507)}
    TEXT: ClassVar[str] = "flood {who} with {step.rate} junk packets per second"
    target: Targets
    rate: int = 1000
    size: int = 512
    lasting: Duration = 10.0

    async def do(self, run: StepContext, place: str) -> tuple[str, ...]:
        names = run.choose(self.target)
        rng = random.Random(run.rng.getrandbits(64))
        for name in names:
            await ability(run.backend, Flooding).flood(
                name, self.rate, self.size, self.lasting, rng
            )
        end = run.backend.now + self.lasting
        run.stream.emit(FaultInjected(run.backend.now, self.fault_kind, frozenset(names), end=end))
        run.agenda.add(end, f"{place} (flood)", nothing)
        return names


@runtime_checkable
class Forgery(Protocol):
    """A backend that can forge gossip."""

    async def announce(self, name: str, count: int) -> None:
        """Announce `count` nonexistent servers to a node, from outside the cluster."""
        ...


class AnnounceStep(NodeStep, frozen=True, tag="announce"):
    """Announces `count` (default: 3) nonexistent servers to nodes, from outside the cluster."""

    NEEDS_MEMBER: ClassVar[bool] = True
    NEEDS: ClassVar = Forgery
    LOOK: ClassVar = FaultLook("forged members", "host", is_instant=True)
    RANGES: ClassVar[Mapping[str, tuple[int, int]]] = {"count": (1, 100)}
    TEXT: ClassVar[str] = "announce nonexistent servers to {who}"
    count: int = 3

    async def act(self, run: StepContext, name: str, place: str) -> None:
        if not run.facts.nodes.is_live(name):
            run.note_no_effect(f"{name} was not running")
        await ability(run.backend, Forgery).announce(name, self.count)
