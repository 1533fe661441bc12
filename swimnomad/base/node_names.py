"""The names by which files, scripts, fixtures and commands refer to a node.

Scenarios number their nodes as `node-3` and `client-1`, and Compose and `cluster up` as `s3` and
`c1`. Both forms work on every cluster. A node's own name always wins over another node's alias.
"""

import re
from collections.abc import Callable, Collection, Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import count, islice
from string import digits
from typing import NamedTuple

from swimnomad.base.prose import abbreviated
from swimnomad.base.suggestions import did_you_mean
from swimnomad.errors import UsageError

NAMES_SHOWN = 20
_REPLACEMENT = re.compile(r"(.+)(-r\d+)")
_GENERATED = re.compile(r".+-\d+")


def short_names(prefix: str, nodes: Sequence[str], taken: Iterable[str]) -> dict[str, str]:
    """Return the node that each name such as `s3` stands for.

    Only numbered nodes, such as `node-3`, get one. If an `s2` is `taken`, no node becomes `s3`: a
    fault must not hit another node because the real `s3` is missing.
    """
    is_taken = any(re.fullmatch(rf"{prefix}\d+", name) for name in taken)
    if is_taken or not all(map(is_numbered, nodes)):
        return {}
    return {f"{prefix}{number}": name for number, name in enumerate(nodes, 1)}


def is_numbered(name: str) -> bool:
    """Return whether a name has the form `node-3`."""
    return _GENERATED.fullmatch(name) is not None


def numbered_names(members: Iterable[str], clients: Iterable[str]) -> dict[str, str]:
    """Return the running node that each name such as `node-3` or `client-1` stands for."""
    names = {f"node-{number}": name for number, name in enumerate(members, 1)}
    return names | {f"client-{number}": name for number, name in enumerate(clients, 1)}


def running_names(
    members: Sequence[str], clients: Sequence[str], servers: Container[str]
) -> dict[str, str]:
    """Return all names of a running cluster's nodes. `clients` are Nomad's, which do not gossip."""
    own = {name: name for name in (*members, *clients)}
    voters = dict.fromkeys([name for name in members if name in servers] or members)
    others = [name for name in own if name not in voters]
    short = short_names("s", list(voters), own) | short_names("c", others, own)
    return numbered_names(members, clients) | short | own


def real_name(name: str, names: Mapping[str, str]) -> str:
    """Return the node for an alias, also in a replacement's name: `s3-r1` is `node-3-r1`."""
    if name not in names and (parts := _REPLACEMENT.fullmatch(name)):
        return names.get(parts[1], parts[1]) + parts[2]
    return names.get(name, name)


def common_prefix(names: Iterable[str]) -> str:
    """Return the prefix for more nodes like these."""
    prefixes = {name.rstrip(digits) for name in names}
    return prefixes.pop() if len(prefixes) == 1 else "node-"


def unused_names(prefix: str, taken: Container[str], number: int) -> tuple[str, ...]:
    """Return the first names with this prefix that are not taken."""
    return tuple(islice(names_besides(prefix, taken), number))


def names_besides(prefix: str, taken: Container[str]) -> Iterator[str]:
    """Yield all numbered names with this prefix that are not taken, in order."""
    return (name for index in count(1) if (name := f"{prefix}{index}") not in taken)


class RaftRoles(NamedTuple):
    """The leader of a region, and its other running servers."""

    leader: str
    followers: Sequence[str]


@dataclass(frozen=True)
class NodeResolver:
    """Finds the nodes for a name, an alias, `leader` or `follower`.

    Attributes:
        names: The node that each name stands for, including its own name.
        read_roles: Returns the roles in each region that has a leader.
    """

    names: Mapping[str, str]
    read_roles: Callable[[], Mapping[str, RaftRoles]]

    def node(self, name: str) -> str:
        """Return the node for a name; see `nodes`. A role is that of the first region."""
        return self.nodes(name)[0]

    def nodes(self, name: str, taken: Collection[str] = ()) -> list[str]:
        """Return the node for a name, or one in each region for a role without a region.

        `follower` is the first follower that is not `taken`. `s3.global` means `s3`.

        Raises:
            UsageError: If there is no such node.
        """
        for form in (name, name.removesuffix(".global")):
            if (node := real_name(form, self.names)) in self.names:
                return [node]
        role, _, region = name.partition(" ")
        if role not in ("leader", "follower"):
            known = [alias for alias, node in self.names.items() if alias == node]
            hint = did_you_mean(name, known) or f"; nodes: {abbreviated(known, NAMES_SHOWN)}"
            raise UsageError(f"unknown node {name!r}{hint}")
        found = []
        for pool, (leader, followers) in self.read_roles().items():
            if region in ("", pool):
                free = [follower for follower in followers if follower not in taken]
                found += [leader] if role == "leader" else free[:1]
        if not found:
            raise UsageError(f"the cluster has no {name} at the moment")
        return found
