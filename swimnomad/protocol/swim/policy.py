"""The decisions of SWIM that a user can replace, and what a node knows when it makes them.

A policy only answers questions. It sends nothing itself, so the wire format cannot change, and its
node can share a pool with any other. `policy_calls.py` asks the questions and checks the answers.
"""

import random
import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import cached_property, lru_cache
from typing import Literal, overload

import msgspec

from swimnomad.base.user_code.modules import define
from swimnomad.protocol.swim.config import ZONE_TAG
from swimnomad.protocol.swim.context import SwimContext
from swimnomad.protocol.swim.members import NodeEntry
from swimnomad.protocol.swim.selection import Accept, select_random
from swimnomad.protocol.swim.suspicion import Suspicion
from swimnomad.protocol.wire.messages import NodeState
from swimnomad.protocol.wire.tags import decode_tags

MessageKind = Literal["ping", "indirect-ping", "ack", "nack", "alive", "suspect", "dead", "user"]
"""The kinds of message in a UDP packet. Serf's events and queries are `user` messages."""


@lru_cache(maxsize=2**16)
def _tags_of(meta: bytes) -> Mapping[str, str]:
    return frozendict(decode_tags(meta))


class Peer:
    """A member in a node's list. It is valid during one call; to remember it, keep its `name`."""

    __slots__ = ("_entry",)

    def __init__(self, entry: NodeEntry) -> None:
        self._entry = entry

    @property
    def name(self) -> str:
        """Its name in member lists."""
        return self._entry.name

    @property
    def zone(self) -> str:
        """Its tag `zone`, which a scenario sets from `cluster.zones`; empty if it has none."""
        return self.tags.get(ZONE_TAG, "")

    @property
    def tags(self) -> Mapping[str, str]:
        """Its Serf tags."""
        return _tags_of(self._entry.meta)

    @property
    def is_alive(self) -> bool:
        """Whether the node neither suspects it, nor has marked it failed."""
        return self._entry.state is NodeState.ALIVE

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Peer) and other.name == self.name

    def __hash__(self) -> int:
        return hash(self.name)

    def __repr__(self) -> str:
        return f"<Peer {self.name}>"


class LocalNode(Peer):
    """The node that a policy decides for. It has the attributes of a `Peer` too."""

    __slots__ = ("_context", "_in_turn", "_usual_timeout")

    def __init__(self, context: SwimContext) -> None:
        super().__init__(context.own)
        self._context = context
        self._in_turn: Peer | None = None
        self._usual_timeout = 0.0

    @property
    def now(self) -> float:
        """The node's clock, in seconds. Only differences have a meaning."""
        return self._context.now

    @property
    def random(self) -> random.Random:
        """The node's random generator. With any other, a seed would not repeat its run."""
        return self._context.rng

    @property
    def member_count(self) -> int:
        """The number of members that are alive or suspected, including the node."""
        return self._context.table.live_count

    @property
    def probe_interval(self) -> float:
        """The configured seconds between two probes."""
        return self._context.config.probe_interval

    @property
    def health_score(self) -> int:
        """Lifeguard's local health score, where 0 is healthy."""
        return self._context.awareness.score


class Candidates(Sequence[Peer]):
    """The members that a policy can choose from, as a sequence in random order.

    `where` and `sample` do not list them, and so stay fast in a large cluster.
    """

    def __init__(self, context: SwimContext, accept: Accept) -> None:
        self._context, self._accept = context, accept

    def sample(self, count: int) -> list[Peer]:
        """Return up to `count` of them at random, as memberlist picks them."""
        context = self._context
        return list(
            map(Peer, select_random(context.table, max(count, 0), self._accept, context.rng))
        )

    def where(self, condition: Callable[[Peer], bool]) -> Candidates:
        """Return those that meet a condition."""
        return Candidates(self._context, lambda one: self._accept(one) and condition(Peer(one)))

    @cached_property
    def _peers(self) -> list[Peer]:
        return list(map(Peer, filter(self._accept, self._context.table.order)))

    def __len__(self) -> int:
        return len(self._peers)

    def __iter__(self) -> Iterator[Peer]:
        return iter(self._peers)

    @overload
    def __getitem__(self, index: int) -> Peer: ...
    @overload
    def __getitem__(self, index: slice) -> list[Peer]: ...
    def __getitem__(self, index: int | slice) -> Peer | list[Peer]:
        return self._peers[index]


class Policy(msgspec.Struct, dict=True, rename="kebab"):
    """Base class for your own rules of SWIM. Whatever you do not override stays memberlist's.

    Scenario files name the subclass `NearFirst` as `near-first`. Its annotated attributes are
    parameters, except for those that start with an underscore, which hold state. Each process of
    each node has its own instance.
    """

    def __init_subclass__(cls) -> None:
        word = re.sub(r"(?<=[a-z0-9])(?=[A-Z])|(?<=[A-Z])(?=[A-Z][a-z])", "-", cls.__name__)
        define(cls, "policy", word.lower(), cls)

    def probe_target(self, node: LocalNode, candidates: Candidates) -> Peer | None:
        """Return the member to probe now, or None. The default is a shuffled round robin."""
        return node._in_turn

    def probe_timeout(self, node: LocalNode, target: Peer) -> float:
        """Return the seconds to wait for a direct ack, before the node asks helpers.

        The whole probe still fails after the probe interval, as scaled by the health score.
        """
        return node._usual_timeout

    def helpers(self, node: LocalNode, candidates: Candidates, count: int) -> Iterable[Peer]:
        """Return the members to ask for an indirect ping. `count` is `indirect_checks`."""
        return candidates.sample(count)

    def gossip_targets(self, node: LocalNode, candidates: Candidates, count: int) -> Iterable[Peer]:
        """Return the members to send the queued messages to. `count` is `gossip_nodes`."""
        return candidates.sample(count)

    def sync_targets(self, node: LocalNode, candidates: Candidates, count: int) -> Iterable[Peer]:
        """Return the members for the periodic push/pull. `count` is 1."""
        return candidates.sample(count)

    def should_suspect(self, node: LocalNode, target: Peer) -> bool:
        """Return whether to suspect a member whose probe has failed. The default is to do so."""
        return True

    def new_suspects(self, node: LocalNode, candidates: Candidates) -> Iterable[Peer]:
        """Return the members to suspect without a failed probe, once per probe interval."""
        return ()

    def suspicion_timeout(self, node: LocalNode, suspect: Peer, confirmations: int) -> float:
        """Return the seconds that a suspect has to refute, if this many other nodes confirm.

        It is called when a suspicion starts, for each number that the node may come to count.
        """
        context = node._context
        return Suspicion(context.config, len(context.table), None, 0.0).deadline_with(confirmations)

    def on_ack(self, node: LocalNode, target: Peer, rtt: float) -> None:
        """Observe the RTT of a direct ping in seconds, even if its ack came after the timeout."""

    def on_message(self, node: LocalNode, sender: Peer, kind: MessageKind) -> None:
        """Observe a message in a UDP packet from a member's address, before the node handles it."""

    def extra_delay(self, nodes: int, probe_interval: float) -> float | None:
        """Return the most seconds by which the policy can delay detection and convergence.

        It is added to `within: bound`. The default, None, means that the delay is unknown. Such a
        bound is then refused, and a run allows ten more minutes without progress before it ends.
        """
        return None
