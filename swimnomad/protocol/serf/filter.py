"""Admission control for members: Serf's own checks, followed by the application's filter."""

import string
from collections.abc import Sequence
from typing import Final, Protocol

from swimnomad.base.names import MEMBERS_CACHED
from swimnomad.protocol.serf.events import Member, Status
from swimnomad.protocol.serf.tags import tags_of_meta
from swimnomad.protocol.swim.config import META_BYTES_MAX
from swimnomad.protocol.swim.events import NodeView
from swimnomad.protocol.wire.messages import NodeState

NAME_BYTES_MAX = 128
NAME_CHARACTERS = frozenset(string.ascii_letters + string.digits + "-.")
_NONE: Final = Status.NONE  # Aliases avoid a slow enum lookup per member.
_LEFT: Final = NodeState.LEFT


class MemberFilter(Protocol):
    """An application hook that accepts or rejects joins and alive messages.

    Set `is_fixed = True` to allow caching if the result depends only on the class and the member.
    """

    def refuse(self, members: Sequence[Member]) -> str:
        """Return a reason to reject these members, or "" to accept them.

        Called with all members of a join exchange at once, and with a single member for each alive
        message, also for the local node. A member's status is `LEFT` if the gossip
        layer says so, else `NONE`. Must not raise.
        """
        ...


_admitted: Final[dict[NodeView, type]] = {}
"""Process-wide cache that maps each accepted node to the filter class that accepted it."""


def why_name_is_invalid(name: str) -> str:
    """Return why a node name fails validation, or "" if it is valid."""
    if not name:
        return "node name is empty"
    if len(name) > NAME_BYTES_MAX:
        return f"node name is {len(name)} characters long; at most {NAME_BYTES_MAX} are allowed"
    if not NAME_CHARACTERS.issuperset(name):
        return f"node name {name!r} contains other characters than A-Z a-z 0-9 - ."
    return ""


class AdmissionControl:
    """Accepts or rejects alive messages and joins on behalf of the gossip layer.

    As in Serf 0.9.5 and later, records are validated first, so a `MemberFilter` sees only
    well-formed members.

    Source: serf v0.9.5, serf/merge_delegate.go.
    """

    def __init__(self, member_filter: MemberFilter | None, *, validate_names: bool) -> None:
        self._filter = member_filter
        self._validate_names = validate_names
        self._is_fixed = bool(getattr(member_filter, "is_fixed", False)) and not validate_names

    def refuse_alive(self, node: NodeView) -> str:
        """Return a reason to ignore an alive message, or "" to accept it."""
        if self._is_fixed and _admitted.get(node) is type(self._filter):
            return ""
        if reason := self._why_malformed(node):
            return reason
        if self._filter is None:
            return ""
        if len(node.versions) != 6:
            return f"node {node.name!r} announces no protocol versions"
        reason = self._filter.refuse((_member_of(node, _NONE),))
        if self._is_fixed and not reason:
            if len(_admitted) >= MEMBERS_CACHED:
                _admitted.clear()
            _admitted[node] = type(self._filter)
        return reason

    def refuse_merge(self, nodes: Sequence[NodeView], states: Sequence[int]) -> str:
        """Return a reason to reject a join with these records, or "" to accept it."""
        for node in nodes:
            if reason := self._why_malformed(node):
                return reason
        if self._filter is None:
            return ""
        members = [
            _member_of(node, Status.LEFT if state == _LEFT else _NONE)
            for node, state in zip(nodes, states, strict=True)
        ]
        return self._filter.refuse(members)

    def _why_malformed(self, node: NodeView) -> str:
        if self._validate_names and (reason := why_name_is_invalid(node.name)):
            return reason
        if len(node.ip) not in (4, 16):
            return f"node {node.name!r} has an address of {len(node.ip)} bytes, not 4 or 16"
        if len(node.meta) > META_BYTES_MAX:
            return (
                f"node {node.name!r} has {len(node.meta)} bytes of metadata, "
                f"more than the {META_BYTES_MAX} allowed"
            )
        return ""


def _member_of(node: NodeView, status: Status) -> Member:
    return Member(node.name, node.ip, node.port, tags_of_meta(node.meta), status, node.versions)
