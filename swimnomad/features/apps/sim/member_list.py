"""Reads the member list of an application that has its own membership protocol."""

from collections.abc import Callable, Iterable, Mapping
from typing import Literal, get_args

from swimnomad.base.values import Value
from swimnomad.errors import UsageError

POLL_INTERVAL = 0.1
"""Maximum seconds between two reads, because a list may depend on the time alone."""
Members = Callable[[str], Iterable[object]]
ListedStatus = Literal["alive", "suspect", "failed", "left"]
_STATUSES = get_args(ListedStatus)


class MembersListed(Value, frozen=True):
    """The effect of a change in the list, with the status of each node name or IP address."""

    statuses: dict[str, ListedStatus]


def read_members(members: Members, name: str) -> MembersListed:
    """Call the user's function for a node, and raise `UsageError` if its result is invalid."""
    try:
        listed = members(name)
    except KeyError as error:
        if error.args != (name,):
            raise
        listed = ()  # The node has not stored its state yet.
    if isinstance(listed, str | bytes) or not isinstance(listed, Iterable):
        raise UsageError(f"members: expected a list or a dictionary, got {listed!r:.80}")
    statuses: dict[str, ListedStatus] = {}
    for member in listed:
        status = listed[member] if isinstance(listed, Mapping) else "alive"
        if status not in _STATUSES:
            raise UsageError(f"members: expected one of {', '.join(_STATUSES)}, got {status!r:.80}")
        host = str(member[0] if isinstance(member, tuple) else member).partition(":")[0]
        if statuses.get(host) != "alive":  # An earlier process may still be listed as failed.
            statuses[host] = status  # type: ignore[assignment]
    return MembersListed(statuses)
