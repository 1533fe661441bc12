"""Targets, which select nodes by name, glob, zone, region, group or role, or at random.

A random target may be limited to some nodes: `random 3 of clients`, `random 30% of az-a`.

`servers` and `clients` select the nodes that run Raft and those that only gossip. Other roles are
resolved only when a step begins: `leader`, `follower`, `leader eu` (of one region), `zone of
leader`, `of crash` (the nodes that the step `crash` acted on), `not of crash` (all others).
"""

import random
import re
from collections.abc import Container, Iterable, Mapping, Sequence
from fnmatch import fnmatchcase
from typing import NamedTuple

from swimnomad.base.names import HOST_NAME_MAX
from swimnomad.errors import UsageError

_RANDOM = re.compile(r"random(?: (\d{1,5})| (\d{1,3}(?:\.\d{1,3})?)%)?(?: of (\S+))?")
_RAFT_ROLE = re.compile(r"(zone of )?(leader|follower)(?: (\S+))?")
_HOST_NAME = re.compile(r"([A-Za-z0-9][A-Za-z0-9-]*\.)+[A-Za-z][A-Za-z0-9-]*")
_OF_STEP = re.compile(r"(not )?of (.+)")


_NOT_IN_NAMES = re.compile(r"[*?\[ /.+\0\ud800-\udfff]")
"""Characters that globs and addresses use, or that a file name or UTF-8 text cannot contain."""
NAME_ALLOWED = "a name of letters, digits and hyphens"
Places = Mapping[str, str]
"""The zone of each node, or its region if the cluster has no zones."""
NO_PLACES: Places = frozendict()
SERVERS, CLIENTS = "servers", "clients"


class NodePlaces(dict[str, str]):
    """The `Places` of a cluster, with its servers, and the group of each node that has one."""

    def __init__(
        self,
        places: Places = NO_PLACES,
        servers: Iterable[str] = (),
        groups: Mapping[str, str] = NO_PLACES,
    ) -> None:
        super().__init__(places)
        self.servers, self.groups = set(servers), dict(groups)
        self.group_names = set(groups.values())

    def copy(self) -> NodePlaces:
        return NodePlaces(self, self.servers, self.groups)


class OfStep(NamedTuple):
    """A reference to the nodes that a step acted on or, with `others`, to all other nodes."""

    step: str
    others: bool


class RaftRole(NamedTuple):
    """The leader or a random follower of a `region` (empty for each), or that server's zone."""

    is_leader: bool
    region: str
    selects_zone: bool


class RandomPick(NamedTuple):
    """A random target: a `number` or a `percent` of the nodes that `among` selects."""

    number: int
    percent: float | None
    among: str

    def size(self, available: int) -> int:
        """Return how many of the available nodes to pick. A percentage is at least one node."""
        if self.percent is None:
            return self.number
        return max(1, int(available * self.percent / 100 + 0.5))


def is_random(text: str) -> bool:
    """Return whether a target picks nodes at random."""
    return _RANDOM.fullmatch(text) is not None


def random_pick(text: str) -> RandomPick | None:
    """Parse a random target; return None for other targets."""
    match = _RANDOM.fullmatch(text)
    if match is None:
        return None
    return RandomPick(int(match[1] or 1), float(match[2]) if match[2] else None, match[3] or "*")


def raft_role(text: str, places: Places = NO_PLACES) -> RaftRole | None:
    """Parse a target such as `leader`; return None for others, and for the names in `places`."""
    match = _RAFT_ROLE.fullmatch(text)
    if match is None or text in places or text in places.values():
        return None
    return RaftRole(match[2] == "leader", match[3] or "", match[1] is not None)


def of_step(text: str) -> OfStep | None:
    """Parse an `of STEP` target; return None for other targets."""
    match = _OF_STEP.fullmatch(text)
    return None if match is None else OfStep(match[2], match[1] is not None)


def is_glob(text: str) -> bool:
    return "*" in text or "?" in text or "[" in text


def is_late(text: str) -> bool:
    """Return whether a target can be resolved only during the run."""
    return is_random(text) or raft_role(text) is not None or of_step(text) is not None


def is_name(text: str) -> bool:
    """Return whether the text is a valid name for a node, zone or region."""
    if text == "follower":  # It was a valid name before it became a target.
        return True
    return bool(text) and not is_late(text) and not _NOT_IN_NAMES.search(text)


def is_host_name(text: str) -> bool:
    """Return whether the text is a dotted host name, which nodes that run commands may have."""
    return len(text) <= HOST_NAME_MAX and _HOST_NAME.fullmatch(text) is not None


def rewritten(text: str) -> str:
    """Return a suggested correction for an invalid target, or an empty string."""
    if "," in text:
        return f"[{', '.join(part.strip() for part in text.split(',') if part.strip())}]"
    if match := _SO_MANY.fullmatch(text):
        return f"random {match[1] or match[2]}"
    return _OTHER_WORDS.get(text.lower(), "")


_SO_MANY = re.compile(r"random\W?(\d{1,5})|(\d{1,5})(?: random)?")
_OTHER_WORDS = {"all": "'*'", "everybody": "'*'", "any": "random", "one": "random"}


def matching(text: str, names: Iterable[str], places: Places = NO_PLACES) -> list[str]:
    """Return the names that match a name, glob, zone, region, group or role, in their order."""
    if text == "*":
        return list(names)
    if not is_glob(text):
        if text in names:
            return [text]
        # A node's name wins over a zone or region of the same name, and that over a role.
        if not places or text in places:
            return []
        if isinstance(places, NodePlaces) and text in places.group_names:
            return [name for name in names if places.groups.get(name) == text]
        is_role = text in (SERVERS, CLIENTS) and text not in places.values()
        if is_role and isinstance(places, NodePlaces) and places.servers:
            return [name for name in names if (name in places.servers) == (text == SERVERS)]
        return [name for name in names if places.get(name) == text]
    return [name for name in names if name == text or fnmatchcase(name, text)]


class Names:
    """A membership test for targets that also covers future nodes. `random` matches nothing."""

    def __init__(self, targets: Sequence[str], places: Places = NO_PLACES) -> None:
        self._targets = dict.fromkeys(targets)
        # A target that is a node's name selects nothing else, and there may be thousands.
        self._groups = [one for one in targets if one not in places]
        self._places = places
        self._known: dict[str, bool] = {}

    def __contains__(self, name: str) -> bool:
        # Cache the answer: checks ask this for every pair of nodes.
        known = self._known.get(name)
        if known is None:
            known = self._known[name] = bool(self.among((name,)))
        return known

    def among(self, names: Sequence[str]) -> list[str]:
        """Return those of some names that are selected, in any order and with repetitions."""
        found = list(filter(self._targets.__contains__, names))
        for target in self._groups:
            found += matching(target, names, self._places)
        return found


def resolve(
    targets: Sequence[str],
    names: Container[str],
    eligible: Sequence[str],
    rng: random.Random,
    places: Places = NO_PLACES,
) -> list[str]:
    """Return the nodes that targets select, without duplicates.

    Args:
        targets: Names, globs, zones, regions, `random`, `random 3`, `random 30% of az-a`.
        names: All nodes.
        eligible: The nodes that a glob or a random pick may select; a name selects any node.
        rng: Source of the random picks.
        places: The zone or region of each node.

    Raises:
        UsageError: If a target matches no node, or asks for more nodes than are eligible.
    """
    chosen: dict[str, None] = {}
    for target in targets:
        if pick := random_pick(target):
            free = matching(pick.among, eligible, places)
            if chosen:
                free = [name for name in free if name not in chosen]
            count = pick.size(len(free))
            if count > len(free):
                raise UsageError(f"{target}: only {len(free)} nodes to choose from")
            found = rng.sample(free, count)
        elif target in names:
            found = [target]
        else:
            found = matching(target, eligible, places)
        if not found:
            raise UsageError(f"{target}: no matching node at this point of the run")
        chosen.update(dict.fromkeys(found))
    return list(chosen)
