"""Pool-wide gossip key management: sending key queries and answering them.

Rotating a key takes three queries: install the new key, use it, and remove the old one. Each must
succeed on all members before the next. A member that missed the first could not decrypt traffic
after the second, and would soon be declared dead. For the same reason, a node sends a key query
only after its earlier ones have finished: gossip does not keep their order.

If the agent has a keyring file, a change is saved before it is acknowledged. The core does this
through a callback from its driver, and not through an effect.

Source: serf v0.9.5, serf/keymanager.go, internal_query.go.
"""

import base64
from collections import deque
from collections.abc import Callable, Sequence
from functools import partial

from swimnomad.errors import KeyringError, MalformedMessage
from swimnomad.protocol.serf.context import SerfContext
from swimnomad.protocol.serf.events import KeyQueryAnswered, KeysFinished, Lifecycle
from swimnomad.protocol.serf.inputs import ChangeKeys, KeyAction
from swimnomad.protocol.serf.query_replies import QueryReplier
from swimnomad.protocol.serf.sent_queries import (
    INTERNAL_PREFIX,
    QueryRequest,
    SentQueries,
    SentQuery,
)
from swimnomad.protocol.swim.node import SwimNode
from swimnomad.protocol.wire.keyring import Keyring
from swimnomad.protocol.wire.serf_bodies import KeyRequest, KeyResponse, Query
from swimnomad.protocol.wire.serf_messages import decode_serf_untrusted, encode_serf

SMALLEST_KEY_TEXT = 25
"""Serf's estimate of the minimum encoded size of a key in a response, in bytes."""

WAITING_MAX = 64
"""Maximum number of key commands that wait. Each delays the next by at most the query timeout."""

KeepKeys = Callable[[Sequence[bytes]], str]
"""Callback that persists the keys, primary first. Returns an error message or ""."""

ACTIONS = {f"{INTERNAL_PREFIX}{action.value}": action for action in KeyAction}
"""Key actions by query name."""


class KeyHolder:
    """Answers key queries: reads and changes the keyring of this node."""

    def __init__(
        self,
        context: SerfContext,
        replier: QueryReplier,
        keyring: Keyring | None,
        keep: KeepKeys | None,
    ) -> None:
        self._context = context
        self._replier = replier
        self._ring = keyring
        self._keep = keep

    def on_query(self, action: KeyAction, query: Query, now: float) -> None:
        """Execute a key query and send the response."""
        if action is KeyAction.LIST:
            payload, message = self._list(query)
        else:
            response = self._change(action, query.payload or b"")
            payload, message = encode_serf(response), response.message
        self._context.emit(KeyQueryAnswered(action.value, query.source_node, message))
        self._replier.reply(query, payload, now)

    def _change(self, action: KeyAction, payload: bytes) -> KeyResponse:
        ring = self._ring
        try:
            request = decode_serf_untrusted(payload)
        except MalformedMessage:
            return KeyResponse(False)
        if not isinstance(request, KeyRequest):
            return KeyResponse(False)
        if ring is None or not ring.enabled:
            return KeyResponse(False, "No keyring to modify (encryption not enabled)")
        change = {
            KeyAction.INSTALL: ring.add,
            KeyAction.USE: ring.use,
            KeyAction.REMOVE: ring.remove,
        }[action]
        try:
            change(request.key or b"")
        except KeyringError as error:
            return KeyResponse(False, str(error))
        # Persist before responding, so that success means the key survives a restart. Do so even
        # if nothing changed, because an earlier write may have failed.
        error_text = self._keep(ring.keys) if self._keep is not None else ""
        return KeyResponse(not error_text, error_text)

    def _list(self, query: Query) -> tuple[bytes, str]:
        """Return a key list response, truncated if necessary, and an error message or ""."""
        ring = self._ring
        if ring is None or not ring.enabled:
            reason = "Keyring is empty (encryption not enabled)"
            return encode_serf(KeyResponse(False, reason)), reason
        keys = [base64.b64encode(key).decode() for key in ring.keys]
        limit = self._context.config.query_response_bytes_max
        fits = partial(self._replier.fits, query)
        return list_keys(keys, keys[0], limit, fits), ""


def list_keys(
    keys: Sequence[str], primary: str, limit: int, fits: Callable[[bytes], bool]
) -> bytes:
    """Return a response that lists the keys, truncated with a notice if they do not all fit.

    Args:
        keys: The base64-encoded keys in keyring order.
        primary: The base64-encoded primary key.
        limit: Maximum size of a response in bytes.
        fits: Returns whether a response with the given payload is within the limit.
    """
    payload = encode_serf(KeyResponse(True, "", tuple(keys), primary))
    shown = min(len(keys), limit // SMALLEST_KEY_TEXT)
    while shown >= 0 and not fits(payload):
        message = f"truncated key list response, showing first {shown} of {len(keys)} keys"
        payload = encode_serf(KeyResponse(True, message, tuple(keys[:shown]), primary))
        shown -= 1
    return payload


class KeyManager:
    """Sends key queries to all members, in the order of the commands.

    As with Serf's read-write lock, a change runs alone, and only listings run at the same time.
    """

    def __init__(self, context: SerfContext, swim: SwimNode, sent_queries: SentQueries) -> None:
        self._context = context
        self._swim = swim
        self._sent_queries = sent_queries
        self.waiting: deque[ChangeKeys] = deque()
        """The commands that have not been sent yet."""
        self._running: list[ChangeKeys] = []

    def change(self, command: ChangeKeys, now: float) -> None:
        """Queue a key query. Emits `KeysFinished` when all members respond or it times out."""
        if len(self.waiting) >= WAITING_MAX:
            self._refuse(command, "too many key operations are waiting")
        else:
            self.waiting.append(command)
            self.advance(now)

    def advance(self, now: float) -> None:
        """Send the waiting commands whose turn has come, or fail them after a shutdown.

        While any wait, the node calls this after every input, which may have finished a query.
        """
        while self.waiting:
            if self._context.lifecycle is Lifecycle.SHUTDOWN:
                self._refuse(self.waiting.popleft(), "this node is shut down")
            elif self._may_start(self.waiting[0]):
                self._send(self.waiting.popleft(), now)
            else:
                break

    def _may_start(self, command: ChangeKeys) -> bool:
        return not self._running or (command.action is self._running[0].action is KeyAction.LIST)

    def _refuse(self, command: ChangeKeys, error: str) -> None:
        self._context.emit(KeysFinished(command.operation, error, nodes=self._swim.live_count))

    def _send(self, command: ChangeKeys, now: float) -> None:
        nodes = self._swim.live_count
        request = QueryRequest(
            f"{INTERNAL_PREFIX}{command.action.value}",
            encode_serf(KeyRequest(command.key)),
            relay_factor=command.relay_factor,
            answers_wanted=nodes,
        )
        self._running.append(command)
        error = self._sent_queries.ask(request, partial(self._report, command, nodes), now)
        if error:
            self._running.remove(command)
            self._refuse(command, error)

    def _report(self, command: ChangeKeys, nodes: int, sent: SentQuery, error: str) -> None:
        self._running.remove(command)
        failures = 0
        messages: dict[str, str] = {}
        keys: dict[str, int] = {}
        primary_keys: dict[str, int] = {}
        for sender, payload in sent.answers.items():
            response = _read_untrusted(payload)
            if not response.result:
                failures += 1
            if response.message or not response.result:
                messages[sender] = response.message
            for key in response.keys or ():
                keys[key] = keys.get(key, 0) + 1
            if response.primary_key:
                count = primary_keys.get(response.primary_key, 0)
                primary_keys[response.primary_key] = count + 1
        responses = len(sent.answers)
        if failures:
            error = f"{failures}/{nodes} nodes reported failure"
        elif responses != nodes:
            error = f"{responses}/{nodes} nodes reported success"
        outcome = KeysFinished(
            command.operation,
            error,
            # A node that did not answer may have changed its keys. Listing changes nothing.
            may_have_happened=bool(error)
            and command.action is not KeyAction.LIST
            and failures < nodes,
            nodes=nodes,
            responses=responses,
            failures=failures,
            messages=messages,
            keys=keys,
            primary_keys=primary_keys,
        )
        self._context.emit(outcome)


def _read_untrusted(payload: bytes) -> KeyResponse:
    """Decode a node's response to a key query, treating a malformed one as a failure."""
    try:
        response = decode_serf_untrusted(payload)
    except MalformedMessage as error:
        return KeyResponse(False, f"Failed to decode key query response: {error}")
    if not isinstance(response, KeyResponse):
        return KeyResponse(False, "Invalid key query response type")
    return response
