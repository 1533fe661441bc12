"""Parses what programs say about their members and their leader."""

import re
from collections.abc import Callable, Iterator, Mapping, Sequence

import msgspec

from swimnomad.base.names import Address, host_of_ip
from swimnomad.base.redaction import redact
from swimnomad.base.suggestions import choices
from swimnomad.base.texts import decode_chunks
from swimnomad.errors import MalformedMessage
from swimnomad.products.launch import LeaderSource, LogPatterns, MemberSource
from swimnomad.products.logs.messages import LogMessage, MessageKind
from swimnomad.products.state.hashicorp import parse_peers
from swimnomad.products.state.views import Member
from swimnomad.protocol.cluster_views import Listed, MemberEntry, RaftInfo
from swimnomad.protocol.wire.messages import NodeState, PushPull

LISTED_BY_MESSAGE: Mapping[MessageKind, Listed] = {
    MessageKind.JOINED: "alive",
    MessageKind.FAILED: "failed",
    MessageKind.LEFT: "left",
    MessageKind.REAPED: "none",
    MessageKind.GONE: "gone",
}
_LISTED_BY_STATE: Mapping[int, Listed] = {NodeState.DEAD: "failed", NodeState.LEFT: "left"}
_PATH_STEP = re.compile(r"""\[["']([^"']*)["']\]|([^.\[\]]+)""")
_EXCERPT = 80


def select(value: object, path: str) -> object:
    """Return the value at a JSON path such as `cluster.peers` or `$.members[*].name`.

    Raises:
        MalformedMessage: If the path does not exist.
    """
    return _descend(
        value, [quoted or plain for quoted, plain in _PATH_STEP.findall(path.removeprefix("$"))]
    )


def _descend(value: object, steps: list[str]) -> object:
    for index, step in enumerate(steps):
        if value is None:  # Go encodes an empty list as null.
            break
        if step == "*" and isinstance(value, list | dict):
            items = value.values() if isinstance(value, dict) else value
            return [_descend(item, steps[index + 1 :]) for item in items]
        if isinstance(value, list) and step.isdecimal() and int(step) < len(value):
            value = value[int(step)]
        elif isinstance(value, dict) and step in value:
            value = value[step]
        elif isinstance(value, dict) and value:
            raise MalformedMessage(f"no key {step!r}; the keys are {choices(step, value)}")
        else:
            raise MalformedMessage(f"no key {step!r} in {_excerpt(value)}")
    return value


def parse_members(data: bytes, source: MemberSource) -> list[MemberEntry]:
    """Parse a JSON member list, or a command's lines of the form `NAME` or `NAME STATUS`.

    Raises:
        MalformedMessage: If the data does not have the form that `source` describes.
    """
    text = _text(data)
    if source.url or source.path or text.startswith(("[", "{")):
        return list(_json_members(select(_json(text), source.path), source))
    entries = []
    for line in filter(str.strip, text.splitlines()):
        name, *columns = line.split()
        entries.append(MemberEntry(name, _status(columns[-1], source) if columns else "alive"))
    return entries


def product_members(data: bytes, parse: Callable[[bytes], Sequence[Member]]) -> list[MemberEntry]:
    """Parse a member list with its product's parser, or raise `MalformedMessage`."""
    try:
        return list(map(entry_of, parse(data)))
    except (msgspec.DecodeError, UnicodeError, RecursionError) as error:
        raise MalformedMessage(f"{error} in {_excerpt(_text(data))}") from None


def entry_of(member: Member) -> MemberEntry:
    """Convert a product's member. One that is leaving still counts as alive."""
    status: Listed = "alive" if member.status == "leaving" else member.status
    address = str(Address(member.host, member.port))
    is_leaving = member.status == "leaving"
    return MemberEntry(member.full_name or member.name, status, address, member.pool, is_leaving)


def _json_members(members: object, source: MemberSource) -> Iterator[MemberEntry]:
    if isinstance(members, dict):  # keyed by member name
        for name, entry in members.items():
            if source.status or not isinstance(entry, dict | list):
                yield MemberEntry(name, _status(select(entry, source.status), source))
            elif isinstance(entry, list):
                raise MalformedMessage(f"{name!r} holds a list; set `path` to the member list")
            else:
                yield MemberEntry(name, "alive")
        return
    if not isinstance(members, list | None):
        raise MalformedMessage(f"expected a list of members, got {_excerpt(members)}")
    for entry in members or ():
        name = select(entry, source.name) if isinstance(entry, dict) else entry
        if not isinstance(name, str):
            raise MalformedMessage(f"expected a member's name, got {_excerpt(name)}")
        word = select(entry, source.status) if source.status else None
        status = _status(word, source) if source.status else "alive"
        fields = entry if isinstance(entry, dict) else {}
        yield MemberEntry(name, status, _address_in(fields), is_leaving=word == "leaving")


def _address_in(entry: Mapping[str, object]) -> str:
    """Return a member's address from the fields in which memberlist and Serf have it."""
    return f"{entry['Addr']}:{entry.get('Port')}" if "Addr" in entry else str(entry.get("addr", ""))


def _status(value: object, source: MemberSource) -> Listed:
    words: dict[Listed, tuple[str, ...]] = {
        "alive": source.alive,
        "failed": source.failed,
        "left": source.left,
    }
    for status, known in words.items():
        if str(value).lower() in map(str.lower, known):
            return status
    raise MalformedMessage(
        f"unknown status {_excerpt(value)}; list it under `alive`, `failed` or `left`"
    )


def value_at(data: bytes, path: str) -> object:
    """Return the value at a path in a JSON reply, or raise `MalformedMessage`."""
    return select(_json(_text(data)), path)


def parse_leader(data: bytes, source: LeaderSource) -> RaftInfo:
    """Parse a node's leader and peers, as the program names them.

    Raises:
        MalformedMessage: If the data does not have the form that `source` describes.
    """
    text = _text(data)
    if not (source.path or text.startswith(('"', "{")) or text == "null"):
        return RaftInfo(text or None, 0, ())
    document = _json(text)
    leader = select(document, source.path)
    term = select(document, source.term) if source.term else 0
    peers = select(document, source.peers) if source.peers else []
    non_voters = []
    if isinstance(peers, str):  # hashicorp/raft's statistics print a Go value.
        configuration = parse_peers(peers)
        non_voters = [peer.address for peer in configuration if not peer.is_voter]
        peers = [peer.address for peer in configuration]
    if not isinstance(leader, str | None):
        raise MalformedMessage(f"expected the leader's name, got {_excerpt(leader)}")
    if not str(term).isdecimal() or not isinstance(peers, list):
        raise MalformedMessage(
            f"expected a term and a list of peers, got {_excerpt([term, peers])}"
        )
    return RaftInfo(leader or None, int(str(term)), tuple(map(str, peers)), tuple(non_voters))


def members_in_state(state: PushPull) -> list[MemberEntry]:
    """Return the members in memberlist's reply to a push/pull."""
    return [
        MemberEntry(
            node.name,
            _LISTED_BY_STATE.get(node.state, "alive"),
            f"{_ipv4(node.ip or b'')}:{node.port}",
        )
        for node in state.nodes
    ]


def _ipv4(packed: bytes) -> str:
    # Go may send an IPv4 address in its 16-byte form.
    return host_of_ip(packed[-4:]) if len(packed) >= 4 else ""


def member_in_message(message: LogMessage) -> MemberEntry | None:
    """Return the change to the member list that a known log message reports, if any."""
    status = LISTED_BY_MESSAGE.get(message.kind)
    return MemberEntry(message.subject, status, message.address) if status else None


def member_in_line(line: str, patterns: LogPatterns) -> MemberEntry | None:
    """Return the change to the member list that a line reports, by the user's patterns."""
    # With no pattern for a graceful leave, the failure pattern stands for both.
    failed: Listed = "failed" if patterns.left else "gone"
    by_status: dict[Listed, str] = {
        "left": patterns.left,
        failed: patterns.failed,
        "alive": patterns.alive,
    }
    for status, pattern in by_status.items():
        if pattern and (match := re.search(pattern, line)):
            return MemberEntry(next(filter(None, match.groups()), ""), status)
    return None


def _text(data: bytes) -> str:
    return "".join(decode_chunks([data])).strip()


def _json(text: str) -> object:
    try:
        return msgspec.json.decode(text)
    except msgspec.DecodeError, RecursionError:
        raise MalformedMessage(f"expected JSON, got {_excerpt(text)}") from None


def _excerpt(value: object) -> str:
    text = redact(repr(value))
    return text if len(text) <= _EXCERPT else f"{text[:_EXCERPT]}…"
