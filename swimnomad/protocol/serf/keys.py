"""Changes of gossip keys in the whole pool, from both sides: answering and asking.

To rotate a key takes three queries to all members: install the new one, use it, remove the old one.
Each must have succeeded everywhere before the next. A member that missed the first cannot read what
the others send after the second, and would soon be declared dead.

Source: serf v0.9.5, serf/keymanager.go, internal_query.go.
"""

from __future__ import annotations

import base64
from collections.abc import Callable, Sequence
from functools import partial

from swimnomad.errors import KeyringError, MalformedMessage
from swimnomad.protocol.serf.context import SerfContext
from swimnomad.protocol.serf.events import KeyQueryAnswered, KeysFinished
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
"""Least bytes of a key in an answer, as Serf counts them."""

KeepKeys = Callable[[Sequence[bytes]], str]
"""Stores the keys of a ring, the primary first; returns what went wrong, empty if nothing."""

ACTIONS = {f"{INTERNAL_PREFIX}{action.value}": action for action in KeyAction}
"""Actions by the names of their queries."""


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
        """Carry out a key query and answer it."""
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
        # Written before the answer, which must say whether the key survives a restart. Also if
        # nothing changed: an earlier attempt to write may have failed.
        error_text = self._keep(ring.keys) if self._keep is not None else ""
        return KeyResponse(not error_text, error_text)

    def _list(self, query: Query) -> tuple[bytes, str]:
        """All keys, or as many as fit into an answer; and why there are none, if so."""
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
    """The answer that lists all keys, or as many as fit, with a remark.

    Args:
        keys: In base64, in the order of the ring.
        primary: Likewise.
        limit: Most bytes of an answer.
        fits: Whether an answer with this payload is within the limit.
    """
    payload = encode_serf(KeyResponse(True, "", tuple(keys), primary))
    shown = min(len(keys), limit // SMALLEST_KEY_TEXT)
    while shown >= 0 and not fits(payload):
        message = f"truncated key list response, showing first {shown} of {len(keys)} keys"
        payload = encode_serf(KeyResponse(True, message, tuple(keys[:shown]), primary))
        shown -= 1
    return payload


class KeyManager:
    """Sends key queries to all members."""

    def __init__(self, context: SerfContext, swim: SwimNode, sent_queries: SentQueries) -> None:
        self._context = context
        self._swim = swim
        self._sent_queries = sent_queries

    def change(self, command: ChangeKeys, now: float) -> None:
        """Send one; `KeysFinished` follows when all have answered or the time is up."""
        nodes = self._swim.live_count
        request = QueryRequest(
            f"{INTERNAL_PREFIX}{command.action.value}",
            encode_serf(KeyRequest(command.key)),
            relay_factor=command.relay_factor,
            answers_wanted=nodes,
        )
        error = self._sent_queries.ask(request, partial(self._report, command, nodes), now)
        if error:
            self._context.emit(KeysFinished(command.operation, error, nodes=nodes))

    def _report(self, command: ChangeKeys, nodes: int, sent: SentQuery, error: str) -> None:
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
    """A node's answer. Anything else counts as a failure."""
    try:
        response = decode_serf_untrusted(payload)
    except MalformedMessage as error:
        return KeyResponse(False, f"Failed to decode key query response: {error}")
    if not isinstance(response, KeyResponse):
        return KeyResponse(False, "Invalid key query response type")
    return response
