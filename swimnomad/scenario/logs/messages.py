"""Parse the log messages of memberlist and Serf, in the wording of any release.

The patterns cover github.com/hashicorp/memberlist (state.go, net.go) and github.com/hashicorp/serf
(serf/serf.go). Each product's `LogFormat` adds its own messages.
"""

from __future__ import annotations

import enum
import re
from functools import lru_cache
from typing import Final

import msgspec

from swimnomad.scenario.products.catalog import LOG_FORMATS
from swimnomad.scenario.products.log_format import without_fields


class MessageKind(enum.StrEnum):
    """What a message reports. Each entry names the fields of `LogMessage` that it may set."""

    SUSPECT = "suspect"
    """The writer's own probe of `subject` failed."""
    MARKED_FAILED = "marked-failed"
    """The writer's suspicion timer for `subject` expired, with `confirmations`."""
    REFUTED = "refuted"
    """The writer refuted a claim by `other`; `detail` is `suspect`, `dead` or `alive`."""
    PING_TIMEOUT = "ping-timeout"
    """A direct ping to `subject` timed out; indirect probes follow. Debug level."""
    TCP_ONLY = "tcp-only"
    """`subject` answered the TCP fallback ping, but no UDP probe."""
    FALLBACK_FAILED = "fallback-failed"
    """The TCP fallback ping to `address` failed with the error `detail`."""
    PUSH_PULL = "push-pull"
    """The writer connected to `subject` at `address` to exchange state. Debug level."""
    PUSH_PULL_FAILED = "push-pull-failed"
    """The state exchange with `subject` at `address` failed with the error `detail`."""
    STREAM = "stream"
    """The writer accepted a TCP connection from `address`. Debug level."""
    SEND_FAILED = "send-failed"
    """Sending to `address` failed with the error `detail`."""
    RECEIVE_FAILED = "receive-failed"
    """A packet or connection from `address` was unreadable, with the error `detail`."""
    QUEUE_FULL = "queue-full"
    """The writer is overloaded: a queue is long or full."""
    JOINED = "joined"
    """`subject` at `address` joined or came back."""
    LEFT = "left"
    """`subject` at `address` left; `detail` is `forced` if it had failed before."""
    FAILED = "failed"
    """`subject` at `address` was marked failed, by the writer or by a peer."""
    GONE = "gone"
    """`subject` at `address` failed or left; without Serf, the log does not say which."""
    REAPED = "reaped"
    """`subject` was removed from the member list; `detail` may be `forced`."""
    UPDATED = "updated"
    """The tags of `subject` changed."""
    LEAVE_INTENT = "leave-intent"
    """`subject` announced that it leaves, or was forced to. Debug level."""
    RECONNECT = "reconnect"
    """The writer tries to reach the failed member `subject` at `address`."""
    REJOIN = "rejoin"
    """The writer restarted and tries to reach `subject` at `address`, from its snapshot."""
    JOIN_FAILED = "join-failed"
    """Joining `address` failed with the error `detail`."""
    ADDRESS_CONFLICT = "address-conflict"
    """`subject`, known at `address`, is also claimed by `other_address`.

    `detail` is the known member's state, if logged: `alive`, `suspect`, `dead` or `left`.
    """
    ADDRESS_UPDATED = "address-updated"
    """The failed or left member `subject` moved from `address` to `other_address`."""
    NAME_CONFLICT = "name-conflict"
    """`address` and `other_address` both claim `subject`; without `subject`, the writer's name."""
    NAME_VOTE = "name-vote"
    """The vote on the writer's name ended; `detail` is `majority` or `minority`."""
    UNEXPECTED_PING = "unexpected-ping"
    """`address` sent the writer a ping meant for `subject`."""
    WRONG_LABEL = "wrong-label"
    """`address` sent a message with the cluster label `detail`."""
    MERGE_REFUSED = "merge-refused"
    """The writer refused `subject` or the state of `address`, for the reason `detail`."""
    WRONG_KEY = "wrong-key"
    """The keys of the writer and of `subject` or `address` differ; `detail` is the error."""
    SHUTDOWN = "shutdown"
    """Serf was shut down without leaving the cluster."""
    STARTED = "started"
    """The writer's process started. Set by the log reader, from the product's messages."""
    STOPPING = "stopping"
    """The writer's process was asked to stop. Set like `STARTED`."""
    OTHER = "other"
    """Any other message of memberlist or Serf; `detail` is its text."""


class LogMessage(msgspec.Struct, frozen=True, gc=False):
    """A parsed message. Addresses are as logged, with or without a port; see `host_of`."""

    kind: MessageKind
    subject: str = ""
    other: str = ""
    address: str = ""
    other_address: str = ""
    confirmations: int | None = None
    detail: str = ""


_K: Final = MessageKind
_NAME: Final = r"(?P<subject>.{1,256}?)"
_WORD: Final = r"(?P<subject>\S+)"
_ADDRESS: Final = r"(?P<address>[\w.:\[\]%-]*[\w\]])"
_SECOND: Final = r"(?P<other_address>[\w.:\[\]%-]*[\w\]])"
_DETAIL: Final = r"(?P<detail>.*)"

_WORDINGS: Final[tuple[tuple[MessageKind, str, str], ...]] = (
    (_K.SUSPECT, "Suspect ", rf"{_NAME} has failed, no acks"),
    (
        _K.MARKED_FAILED,
        "Marking ",
        rf"{_NAME} as failed, suspect timeout reached(?: \((?P<confirmations>\d{{1,9}}) peer)?",
    ),
    (_K.REFUTED, "Refuting a ", r"(?P<detail>\w+) message(?: \(from: (?P<other>[^)]*)\))?"),
    (_K.REFUTED, "Refuting an ", rf"(?P<detail>alive) message for '{_NAME}' \({_ADDRESS}\)"),
    (_K.REFUTED, "Refuting an ", r"(?P<detail>alive) message(?: \(from: (?P<other>[^)]*)\))?"),
    (_K.PING_TIMEOUT, "Failed ping: ", rf"{_NAME} \(timeout reached"),
    (_K.PING_TIMEOUT, "Failed UDP ping: ", rf"{_NAME} \(timeout reached"),
    (_K.TCP_ONLY, "Was able to ", rf"(?:connect to|reach) {_NAME} (?:but other|over TCP|via TCP)"),
    (_K.FALLBACK_FAILED, "Failed fallback ", rf"(?:TCP )?ping: {_DETAIL}"),
    (_K.FALLBACK_FAILED, "Failed TCP fallback ping: ", _DETAIL),
    (_K.PUSH_PULL, "Initiating push/pull sync with:", rf" +(?:{_WORD} )?{_ADDRESS}"),
    (_K.PUSH_PULL_FAILED, "Push/Pull with ", rf"{_NAME} failed: {_DETAIL}"),
    (_K.STREAM, "Stream connection from", rf"={_ADDRESS}"),
    (_K.STREAM, "TCP connection from", rf"(?:=|: ){_ADDRESS}"),
    (_K.STREAM, "Responding to push/pull sync with: ", _ADDRESS),
    (_K.SEND_FAILED, "Failed to send ", rf"[\w ]+?(?: to {_ADDRESS})?: {_DETAIL}"),
    (_K.SEND_FAILED, "Failed to send gossip to ", rf"{_ADDRESS}: {_DETAIL}"),
    (_K.RECEIVE_FAILED, "dropped input from ", rf"{_ADDRESS}: {_DETAIL}"),  # swimnomad's agent
    (_K.SEND_FAILED, "Failed to forward ack: ", _DETAIL),
    (_K.SEND_FAILED, "Failed to push local state: ", _DETAIL),
    (_K.RECEIVE_FAILED, "failed to receive", rf"[\w ]*: {_DETAIL}"),
    (_K.RECEIVE_FAILED, "Failed to receive ", rf"(?:remote state|user message): {_DETAIL}"),
    (_K.RECEIVE_FAILED, "Failed to read remote state: ", _DETAIL),
    (_K.RECEIVE_FAILED, "Received invalid msgType", _DETAIL),
    (_K.RECEIVE_FAILED, "Got invalid checksum for UDP packet", _DETAIL),
    (_K.RECEIVE_FAILED, "msg type (", r"(?P<detail>\d+\) not supported.*)"),
    (_K.WRONG_KEY, "Decrypt packet failed: ", _DETAIL),
    (_K.QUEUE_FULL, "handler queue full, dropping message", ""),
    (_K.QUEUE_FULL, "Too many pending push/pull requests", ""),
    (_K.QUEUE_FULL, "queue depth", r"(?:: \d| \(\d+\) exceeds limit)"),
    (_K.JOINED, "EventMemberJoin: ", rf"{_WORD}(?: {_ADDRESS})?"),
    (_K.LEFT, "EventMemberLeave", rf"(?: \((?P<detail>forced)\))?: {_WORD}(?: {_ADDRESS})?"),
    (_K.FAILED, "EventMemberFailed: ", rf"{_WORD}(?: {_ADDRESS})?"),
    (_K.REAPED, "EventMemberReap", rf"(?: \((?P<detail>forced)\))?: {_WORD}"),
    (_K.UPDATED, "EventMemberUpdate: ", _WORD),
    (_K.LEAVE_INTENT, "messageLeaveType: ", _WORD),
    (_K.RECONNECT, "attempting reconnect to ", rf"{_WORD} {_ADDRESS}"),
    (_K.REJOIN, "Attempting re-join to previously known node: ", rf"{_NAME}: {_ADDRESS}"),
    (_K.JOIN_FAILED, "Failed to join ", rf"{_ADDRESS}: {_DETAIL}"),
    (
        _K.ADDRESS_CONFLICT,
        "Conflicting address for ",
        rf"{_NAME}\. Mine: {_ADDRESS} Theirs: (?:(?P<bytes>\[[\d ]+\]):(?P<port>\d+)|{_SECOND})"
        r"(?: Old state: (?P<detail>\w+))?",
    ),
    (
        _K.ADDRESS_UPDATED,
        "Updating address for ",
        rf"(?:left or )?failed node {_NAME} from {_ADDRESS} to {_SECOND}",
    ),
    (_K.NAME_CONFLICT, "Name conflict for '", rf"{_NAME}' both {_ADDRESS} and {_SECOND} are"),
    (_K.NAME_CONFLICT, "Node name conflicts with another node at ", _SECOND),
    (_K.NAME_VOTE, "majority in name conflict resolution", ""),
    (_K.NAME_VOTE, "minority in name conflict resolution", ""),
    (
        _K.UNEXPECTED_PING,
        "Got ping for unexpected node ",
        rf"'?(?P<subject>[^\s']*)'?(?: from={_ADDRESS})?",
    ),
    (
        _K.WRONG_LABEL,
        "discarding ",
        rf'(?:packet|stream) with unacceptable label \\*"(?P<detail>.*?)\\*":(?: from={_ADDRESS})?',
    ),
    (_K.WRONG_LABEL, "unexpected double ", rf"\w+ label header:(?: from={_ADDRESS})?"),
    (_K.MERGE_REFUSED, "Failed push/pull merge: ", _DETAIL),
    (_K.MERGE_REFUSED, "ignoring alive message for '", rf"{_NAME}': {_DETAIL}"),
    (_K.MERGE_REFUSED, "luster merge canceled", rf":? ?{_DETAIL}"),
    (_K.SHUTDOWN, "Shutdown without a Leave", ""),
)
"""Each wording's kind, its fixed start, and a pattern for the rest."""

_PATTERNS: Final = {
    start: [(kind, re.compile(rest)) for kind, same, rest in _WORDINGS if same == start]
    for _, start, _ in _WORDINGS
}
_START: Final = re.compile("|".join(map(re.escape, sorted(_PATTERNS, key=len, reverse=True))))
_OF_PRODUCTS: Final = [
    (MessageKind(kind), re.compile(pattern))
    for each in LOG_FORMATS.values()
    for kind, pattern in each.events.items()
]
_LIBRARY: Final = re.compile(r"\b(?:memberlist|serf): +(?!memberlist: |serf: )")
_GENERIC: Final = frozenset(
    {"Failed to send ", "failed to receive", "Failed to receive ", "queue depth", "msg type ("}
)
"""Starts that other software also logs, so they count only after `memberlist:` or `serf:`."""

_KEY_ERROR: Final = re.compile(
    r"(?i)no installed keys could decrypt|remote state is (?:not )?encrypted"
    r"|unsupported encryption version|payload is too small to decrypt"
)
_MERGE_ERROR: Final = re.compile(
    r"Member '(?P<subject>.*?)' (?:part of wrong|is not a server|has conflicting node ID)"
)
_LABEL_ERROR: Final = re.compile(r"label b?'(.*)' is not ours")
_PEER: Final = re.compile(rf"(?:->|from=|dial (?:tcp|udp)[46]? (?!\S*->)){_ADDRESS}")
_STATES: Final = {"0": "alive", "1": "suspect", "2": "dead", "3": "left"}
_WITH_ERROR: Final = frozenset(
    {
        _K.FALLBACK_FAILED,
        _K.PUSH_PULL_FAILED,
        _K.SEND_FAILED,
        _K.RECEIVE_FAILED,
        _K.JOIN_FAILED,
        _K.MERGE_REFUSED,
        _K.WRONG_KEY,
    }
)


@lru_cache(maxsize=4096)  # A troubled cluster repeats the same few messages.
def parse_message(text: str, *, from_memberlist: bool = False) -> LogMessage | None:
    """Return the gossip message in `text`, which may start with a timestamp or other prefixes.

    JSON and logfmt lines must be unquoted first; `lines.parse_line` does that.

    Args:
        text: The message.
        from_memberlist: Whether memberlist is known to have written it. Loki, Mimir and Tempo
            remove the `memberlist:` prefix.
    """
    library = _LIBRARY.search(text)
    position = library.end() if library else 0
    is_gossip = from_memberlist or library is not None
    while start := _START.search(text, position):
        position = start.end()
        if not is_gossip and start[0] in _GENERIC:
            continue
        for kind, rest in _PATTERNS[start[0]]:
            if found := rest.match(text, position):
                return _message(kind, start[0], found.groupdict(""))
    for kind, pattern in _OF_PRODUCTS:
        if found := pattern.search(text):
            return _message(kind, "", found.groupdict(""))
    if not is_gossip:
        return None
    detail = text[library.end() if library else 0 :].strip()
    if _KEY_ERROR.search(detail):
        return _message(_K.WRONG_KEY, "", {"detail": detail})
    return LogMessage(_K.OTHER, detail=detail)


def keyword_pattern() -> str:
    """Return an RE2 pattern that every line with a gossip message matches, before unquoting."""
    starts = [start for start in _PATTERNS if start not in _GENERIC]
    own = [without_fields(pattern.pattern) for _, pattern in _OF_PRODUCTS]
    return "|".join(["memberlist[:_]", "serf: ", *map(re.escape, starts), *own])


def _message(kind: MessageKind, start: str, fields: dict[str, str]) -> LogMessage:
    subject, address = fields.get("subject", ""), fields.get("address", "")
    other_address, detail = fields.get("other_address", ""), fields.get("detail", "").strip()
    if kind in _WITH_ERROR:
        if not address and (peer := _PEER.search(detail)):
            address = peer["address"]
        if _KEY_ERROR.search(detail):
            kind = _K.WRONG_KEY
        elif refused := _MERGE_ERROR.search(detail):
            kind, subject = _K.MERGE_REFUSED, refused["subject"]
        elif label := _LABEL_ERROR.search(detail):
            kind, detail = _K.WRONG_LABEL, label[1]
    elif kind is _K.NAME_VOTE:
        detail = start.partition(" ")[0]
    elif kind is _K.ADDRESS_CONFLICT:
        detail = _STATES.get(detail, detail)
        if fields["bytes"]:  # Old releases print the address as a byte slice.
            other_address = f"{'.'.join(fields['bytes'][1:-1].split()[-4:])}:{fields['port']}"
    count = fields.get("confirmations")
    confirmations = int(count) if count else None
    other = fields.get("other", "")
    return LogMessage(kind, subject, other, address, other_address, confirmations, detail)


def host_of(address: str) -> str:
    """Return a logged address without its port and brackets."""
    if address.startswith("["):
        return address[1:].partition("]")[0]
    return address.partition(":")[0] if address.count(":") == 1 else address
