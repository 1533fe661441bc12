"""Puts a node's questions to its `Policy`, and checks the answers.

A method that the policy does not override is not called, so it costs almost nothing.
"""

import math
from collections.abc import Iterable, Mapping
from functools import cache, cached_property, lru_cache
from numbers import Real
from typing import Any, get_args

import msgspec

from swimnomad.base.names import Address
from swimnomad.base.user_code.modules import Definition, definition_of, guarded, resolve
from swimnomad.errors import ConfigError, UserCodeError
from swimnomad.protocol.swim.config import PolicyChoice
from swimnomad.protocol.swim.context import SwimContext
from swimnomad.protocol.swim.members import NodeEntry
from swimnomad.protocol.swim.policy import Candidates, LocalNode, MessageKind, Peer, Policy
from swimnomad.protocol.swim.selection import Accept, Purpose, select_random
from swimnomad.protocol.swim.suspicion import confirmations_needed
from swimnomad.protocol.wire.messages import MessageType

_KINDS: Mapping[int, MessageKind] = {
    int(MessageType[kind.upper().replace("-", "_")]): kind for kind in get_args(MessageKind)
}
"""The kind of a message, by its first byte."""
_OBSERVERS = frozenset(("on_ack", "on_message"))


def choice_of(policy: Policy) -> PolicyChoice:
    """Return the value from which `instance_of` makes an equal policy."""
    definition = definition_of(type(policy))
    assert definition is not None
    values = ((one, getattr(policy, one.name)) for one in msgspec.structs.fields(policy))
    parameters = tuple(
        (field.name, value if isinstance(value, str) else msgspec.json.encode(value).decode())
        for field, value in values
        if not field.name.startswith("_") and value != field.default
    )
    return PolicyChoice(definition.reference, parameters)


def instance_of(choice: PolicyChoice) -> Policy:
    """Return a new policy.

    Raises:
        ConfigError: If the code is not a policy, or a parameter is invalid.
        UserCodeError: If the code fails.
    """
    definition = resolve(choice.code)
    if definition.role != "policy":
        raise ConfigError(f"expected a policy, got {definition}")
    types, values = _parameter_types(definition.value), {}
    for name, text in choice.parameters:
        if name not in types:
            known = ", ".join(types) or "none"
            raise ConfigError(f"{definition} has no parameter {name!r}; it has {known}")
        try:
            values[name] = msgspec.convert(text, types[name], strict=False)
        except msgspec.ValidationError as error:
            raise ConfigError(f"{definition} cannot have {name} = {text!r}: {error}") from None
    policy: Policy = guarded(definition, lambda: definition.value(**values))
    return policy


@cache
def _parameter_types(kind: type[Policy]) -> dict[str, Any]:
    fields = msgspec.structs.fields(kind)
    return {field.name: field.type for field in fields if not field.name.startswith("_")}


@cache
def overridden(choice: PolicyChoice) -> frozenset[str]:
    """Return the names of the methods that a policy overrides."""
    kind = resolve(choice.code).value
    methods = (name for name in vars(Policy) if not name.startswith("_"))
    return frozenset(name for name in methods if getattr(kind, name) is not getattr(Policy, name))


@lru_cache(maxsize=256)
def extra_delay(choice: PolicyChoice, nodes: int, probe_interval: float) -> float | None:
    """Return `Policy.extra_delay`, which is 0 for a policy that only observes."""
    if overridden(choice) <= _OBSERVERS:
        return 0.0
    definition = resolve(choice.code)
    delay = guarded(definition, instance_of(choice).extra_delay, nodes, probe_interval)
    return None if delay is None else _seconds(definition, "extra_delay", delay)


def _seconds(definition: Definition, method: str, answer: Any) -> float:  # noqa: ANN401 - whatever the user returns
    # The abstract class is slow to test.
    is_number = isinstance(answer, (float, Real)) and not isinstance(answer, bool)
    if is_number and 0 <= float(answer) < math.inf:
        return float(answer)
    raise _wrong_answer(definition, method, answer, "a non-negative number of seconds")


def _wrong_answer(policy: Definition, method: str, answer: object, expected: str) -> UserCodeError:
    return UserCodeError(f"`{method}` of {policy} returned {answer!r:.80}; expected {expected}")


class PolicyCalls:
    """Implements `Decisions` for one node."""

    def __init__(self, choice: PolicyChoice, context: SwimContext) -> None:
        self._policy, self._definition = instance_of(choice), resolve(choice.code)
        self._context = context
        self.overrides = overridden(choice).__contains__
        self._names: dict[Address, str] = {}
        """The member at each address, as of `_listed_at`."""
        self._listed_at = -math.inf, 0
        """A time, and the number of live members at that time."""

    @cached_property
    def _node(self) -> LocalNode:
        return LocalNode(self._context)

    def _ask(self, method: str, *args: object) -> Any:  # noqa: ANN401 - whatever the user returns
        return guarded(self._definition, getattr(self._policy, method), self._node, *args)

    def _choose(self, method: str, accept: Accept, *args: object) -> list[NodeEntry]:
        """Ask for some of the members that `accept` allows."""
        answer = self._ask(method, Candidates(self._context, accept), *args)
        peers = answer if type(answer) is list else self._listed(method, answer)
        return list({self._entry_of(peer, method, accept): None for peer in peers})

    def _listed(self, method: str, answer: object) -> list[object]:
        if not isinstance(answer, Iterable):
            raise _wrong_answer(self._definition, method, answer, "a list of candidates")
        if isinstance(answer, set | frozenset):  # Its order depends on the hash seed.
            return sorted(answer, key=repr)
        return guarded(self._definition, list, answer)  # It may be a generator.

    def _entry_of(self, peer: object, method: str, accept: Accept) -> NodeEntry:
        entry = self._context.table.get(peer._entry.name) if isinstance(peer, Peer) else None
        if entry is None or not accept(entry):
            raise _wrong_answer(self._definition, method, peer, "one of its candidates")
        return entry

    def select(self, purpose: Purpose, count: int, accept: Accept) -> list[NodeEntry]:
        if self.overrides(purpose):
            return self._choose(purpose, accept, count)
        return select_random(self._context.table, count, accept, self._context.rng)

    def probe_target(self, in_turn: NodeEntry | None, accept: Accept) -> NodeEntry | None:
        if not self.overrides("probe_target") or not self._context.has_others():
            return in_turn
        self._node._in_turn = Peer(in_turn) if in_turn else None
        peer = self._ask("probe_target", Candidates(self._context, accept))
        return None if peer is None else self._entry_of(peer, "probe_target", accept)

    def probe_timeout(self, target: NodeEntry, usual: float) -> float:
        if not self.overrides("probe_timeout"):
            return usual
        self._node._usual_timeout = usual
        return _seconds(self._definition, "probe_timeout", self._ask("probe_timeout", Peer(target)))

    def should_suspect(self, target: NodeEntry) -> bool:
        # Look the target up again, because copy-on-write may have replaced its entry.
        answer = self._ask("should_suspect", Peer(self._context.table.get(target.name) or target))
        if answer not in (True, False):
            raise _wrong_answer(self._definition, "should_suspect", answer, "True or False")
        return bool(answer)

    def new_suspects(self, accept: Accept) -> list[NodeEntry]:
        return self._choose("new_suspects", accept) if self.overrides("new_suspects") else []

    def suspicion_timeouts(self, suspect: NodeEntry) -> tuple[float, ...]:
        # All are computed now, because an observer of the suspicion must not call the policy.
        method, context = "suspicion_timeout", self._context
        if not self.overrides(method):
            return ()
        counts = range(confirmations_needed(context.config, len(context.table)) + 1)
        answers = (self._ask(method, Peer(suspect), count) for count in counts)
        return tuple(_seconds(self._definition, method, answer) for answer in answers)

    def on_ack(self, target: NodeEntry, rtt: float) -> None:
        if self.overrides("on_ack"):
            self._ask("on_ack", Peer(target), rtt)

    def on_messages(self, messages: Iterable[bytes], source: Address) -> None:
        if self.overrides("on_message") and (entry := self._member_at(source)):
            guarded(self._definition, self._report_each, messages, Peer(entry))

    def _report_each(self, messages: Iterable[bytes], sender: Peer) -> None:
        on_message, node = self._policy.on_message, self._node
        for message in messages:
            if kind := _KINDS.get(message[0]):
                on_message(node, sender, kind)

    def _member_at(self, address: Address) -> NodeEntry | None:
        context, table = self._context, self._context.table
        entry = table.get(self._names.get(address, ""))
        if entry is not None and entry.address == address and entry.is_live:
            return entry
        # Packets from a stranger must not each cause a pass over the table.
        time, live_count = self._listed_at
        if table.live_count != live_count or context.now >= time + context.config.probe_interval:
            self._listed_at = context.now, table.live_count
            by_age = sorted(table, key=lambda one: (one.is_live, one.state_change))
            self._names = {one.address: one.name for one in by_age if one is not context.own}
            entry = table.get(self._names.get(address, ""))
        return entry if entry is not None and entry.address == address else None
