"""The step that sends an application's updates."""

import random
from collections.abc import Mapping
from functools import lru_cache, partial
from typing import ClassVar, Protocol, runtime_checkable

from swimnomad.base.prose import plural
from swimnomad.protocol.gossip_settings import gossip_settings, serf_settings
from swimnomad.protocol.serf.config import (
    UPDATE_BYTES_MAX,
    UPDATE_BYTES_MIN,
    UPDATES_MAX,
    SerfConfig,
)
from swimnomad.protocol.serf.user_events import why_too_large
from swimnomad.protocol.wire.serf_bodies import UserEvent
from swimnomad.protocol.wire.serf_messages import encode_serf
from swimnomad.scenario.facts.node_set import NodeSet
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.spec.payloads import STREAM_EVENT
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.spec.quantities import Duration, Size, Targets
from swimnomad.scenario.spec.targets import is_random
from swimnomad.scenario.steps.base.agenda import nothing, to_nanoseconds
from swimnomad.scenario.steps.base.backend import ability
from swimnomad.scenario.steps.base.check_context import TargetNodes
from swimnomad.scenario.steps.base.step import StepKind
from swimnomad.scenario.steps.base.step_context import NONE_RUNNING, StepContext
from swimnomad.scenario.steps.base.step_traits import rounds_in
from swimnomad.scenario.steps.base.survey import Survey

PACKET_OVERHEAD = 5
"""The bytes of a gossip packet that one update cannot use: three headers and its length."""


@runtime_checkable
class Broadcasting(Protocol):
    """A part of a backend that makes nodes send updates. It emits `UpdatesCounted`."""

    def send_update(self, name: str, place: str, size: int, key: int | None) -> None:
        """Send an update of the step at `place`. It replaces that step's last one with its key."""
        ...


class BroadcastStep(StepKind, frozen=True, tag="broadcast"):
    """Gossips an application's updates of `size` bytes, while the following steps run.

    It sends `count` updates at once (default: 1), or `rate` per second, `for` a time or until it
    has sent `count`. Each comes from a random running node of `target` (default: all), which
    includes replacements and nodes that start later. With `keys`, the updates take that many keys
    in turn, and each replaces the previous one with its key. On a product with Serf, they are user
    events with a payload of `size` bytes. `size` can be from 16 to 65,000.
    """

    NEEDS_MEMBER: ClassVar[bool] = True
    NEEDS: ClassVar = Broadcasting
    SHORT: ClassVar[str] = "count"
    RANGES: ClassVar[Mapping[str, tuple[int, int]]] = {
        "count": (1, UPDATES_MAX),
        "keys": (1, UPDATES_MAX),
    }
    DISTURBS: ClassVar[bool] = False
    size: Size = 100
    count: int | None = None
    rate: float | None = None
    lasting: Duration | None = None
    keys: int | None = None
    target: Targets = ("*",)

    @property
    def updates(self) -> int:
        if self.rate and self.lasting:
            return max(rounds_in(self.lasting * self.rate), 1)
        return self.count or 1

    @property
    def round_noun(self) -> str:
        return "update"

    @property
    def length(self) -> float:
        return self.lasting or (self.updates / self.rate if self.rate else 0.0)

    def problems(self, survey: Survey, key: str) -> Problems:
        if self.rate is not None and not self.rate:
            yield Problem(f"{key}.rate", "must be greater than 0")
        elif self.rate and (self.count is None) == (not self.lasting):
            yield Problem(key, "with `rate`, expected exactly one of `for` and `count`")
        elif self.lasting and not self.rate:
            yield Problem(f"{key}.for", "requires `rate`, the number of updates per second")
        if not UPDATE_BYTES_MIN <= self.size <= UPDATE_BYTES_MAX:
            text = f"expected {UPDATE_BYTES_MIN}B to {UPDATE_BYTES_MAX}B, got {self.size}B"
            yield Problem(f"{key}.size", text)
        elif text := size_problem(survey.cluster, self.size, survey.updates + self.updates):
            yield Problem(f"{key}.size", text)
        product = survey.cluster.definition
        if self.keys and product.serf:
            text = f"{product.title} sends user events, of which none replaces another"
            yield Problem(f"{key}.keys", text)
        if survey.cluster.runs_function or survey.has_outside:
            yield Problem(key, "not supported with `app`, or with gossip ports for real programs")
        elif survey.cluster.raft and not product.serf:
            yield Problem(key, f"not supported with Raft on {product.title}")

    def text(self, who: str) -> str:
        if self.rate:
            return f"send updates of {self.size:,} bytes at {self.rate:g} per second"
        return f"send {plural(self.updates, 'update')} of {self.size:,} bytes"

    async def do(self, run: StepContext, place: str) -> tuple[str, ...]:
        """Schedule the updates. The sender of each is picked when it is due."""
        nodes = run.facts.nodes
        chosen = nodes.numbering.set_of(run.choose(self.target))
        backend, start = run.backend, run.backend.now
        rng = random.Random(run.rng.getrandbits(64))
        matching = TargetNodes([one for one in self.target if not is_random(one)], run.facts)

        @lru_cache(maxsize=1)
        def senders_among(running: NodeSet) -> NodeSet:
            successors = (nodes.successor(name) for name in nodes.successors if name in chosen)
            return (chosen | nodes.numbering.set_of(successors) | matching.nodes()) & running

        def send(number: int) -> None:
            if not (senders := senders_among(nodes.with_life("running"))):
                run.note_no_effect(NONE_RUNNING)
                return
            run.note_round()
            sender = rng.choice(senders)
            key = None if self.keys is None else number % self.keys
            ability(backend, Broadcasting).send_update(sender, place, self.size, key)

        async def send_at_rate(number: int, rate: float) -> None:
            send(number)
            if number + 1 < self.updates:
                due = to_nanoseconds(start + (number + 1) / rate)
                backend.do_at(due, partial(send_at_rate, number + 1, rate))

        if self.rate:
            await send_at_rate(0, self.rate)
            run.agenda.add(start + self.length, run.step.title, nothing, disturbs=False)
        else:
            for number in range(self.updates):
                send(number)
        return ()


def size_problem(cluster: ScenarioCluster, size: int, count: int) -> str:
    """Return why the members could not send `count` updates of a size; empty if they can."""
    product, swim = cluster.definition, gossip_settings(cluster.profile)
    config = serf_settings(cluster.settings, SerfConfig(swim=swim))
    if 0 < (most := product.event_limit(cluster.version)) < size:
        return f"{product.title} limits the payload to {most}B, got {size}B"
    if product.serf:
        name, payload = product.user_event(STREAM_EVENT, bytes(size), bytes(16))
        message = encode_serf(UserEvent(count, name, payload, False))
        if not why_too_large(name, payload, message, limit := config.user_event_bytes_max):
            return ""
        return f"{product.title} limits the payload to {size - len(message) + limit}B, got {size}B"
    rules, most = product.updates, config.swim.packet_bytes_max - PACKET_OVERHEAD
    if size <= most or rules.packet_bytes_max or rules.direct_above:
        return ""
    return (
        f"memberlist never sends an update that does not fit in a packet ({most}B), got {size}B; "
        "raise `packet_bytes_max` in `overrides`"
    )
