"""Which nodes a target means: a name, a glob, a zone or region, random nodes, or a role.

Roles are resolved only when a step begins: `leader`, `leader eu` (of one region), `of crash` (the
nodes that the step `crash` acted on), `not of crash` (all others).
"""

from __future__ import annotations

import random
import re
from collections.abc import Iterable, Mapping, Sequence
from fnmatch import fnmatchcase
from types import MappingProxyType
from typing import NamedTuple

from swimnomad.errors import UsageError
from swimnomad.scenario.spec.prose import listed, plural

TARGET_FIELDS = ("target", "peers", "side", "against", "to", "by", "of")
"""Fields of arguments that name nodes."""
_RANDOM = re.compile(r"random(?: (\d{1,5}))?")
_LEADER = re.compile(r"leader(?: (\S+))?")
_OF_STEP = re.compile(r"(not )?of (.+)")


NO_NAME = "*?[ /.+"
"""Characters that a name of a node or region may not have: globs, and what addresses need."""
NAME_ALLOWED = "a name: letters, digits and hyphens"
NAMES_SHOWN_MAX = 4
"""Nodes that are named in a sentence; more are counted."""
Places = Mapping[str, str]
"""The zone of each node, or its region if the cluster has no zones."""
NO_PLACES: Places = MappingProxyType({})


class OfStep(NamedTuple):
    """The nodes that a step acted upon, or all but those."""

    step: str
    others: bool


def is_random(text: str) -> bool:
    """Whether a target leaves the choice to the run's seed."""
    return _RANDOM.fullmatch(text) is not None


def random_count(text: str) -> int | None:
    """How many nodes a target draws; None if it does not leave the choice to chance."""
    match = _RANDOM.fullmatch(text)
    return None if match is None else int(match[1] or 1)


def leader_region(text: str) -> str | None:
    """The region whose leader a target means, empty for every region; None if it means others."""
    match = _LEADER.fullmatch(text)
    return None if match is None else match[1] or ""


def of_step(text: str) -> OfStep | None:
    """The step whose nodes a target means; None if it means others."""
    match = _OF_STEP.fullmatch(text)
    return None if match is None else OfStep(match[2], match[1] is not None)


def is_glob(text: str) -> bool:
    """Whether a target is a pattern of names."""
    return "*" in text or "?" in text or "[" in text


def is_late(text: str) -> bool:
    """Whether the nodes that a target means are known only during the run."""
    return is_random(text) or leader_region(text) is not None or of_step(text) is not None


def is_name(text: str) -> bool:
    """Whether a new node or region can be called so."""
    return bool(text) and not is_late(text) and not any(one in text for one in NO_NAME)


def some_names(nodes: Sequence[str]) -> str:
    """The names of nodes in one sentence, however many there are."""
    if not nodes:
        return "no node"
    if len(nodes) > NAMES_SHOWN_MAX:
        return plural(len(nodes), "node")
    return listed(nodes)


def rewritten(text: str) -> str:
    """How to write what an unknown target seems to mean; empty if that is not clear."""
    if "," in text:
        return f"[{', '.join(part.strip() for part in text.split(',') if part.strip())}]"
    if match := _SO_MANY.fullmatch(text):
        return f"random {match[1] or match[2]}"
    return _OTHER_WORDS.get(text.lower(), "")


_SO_MANY = re.compile(r"random\W?(\d{1,5})|(\d{1,5})(?: random)?")
_OTHER_WORDS = {"all": "'*'", "everybody": "'*'", "any": "random", "one": "random"}


def matching(text: str, names: Iterable[str], places: Places = NO_PLACES) -> list[str]:
    """Return the names that a node name, glob, zone or region means, in their order."""
    if text == "*":
        return list(names)
    if not is_glob(text):
        if text in names:
            return [text]
        # A node's name wins over a zone or region of the same name.
        is_place = bool(places) and text not in places
        return [name for name in names if places.get(name) == text] if is_place else []
    return [name for name in names if name == text or fnmatchcase(name, text)]


class Names:
    """The names that targets mean, those of nodes not there yet included. Random means nobody."""

    def __init__(self, targets: Sequence[str], places: Places = NO_PLACES) -> None:
        self._targets = tuple(targets)
        self._places = places
        self._known: dict[str, bool] = {}

    def __contains__(self, name: str) -> bool:
        """Whether a node is meant; remembered, for it is asked of every pair of nodes."""
        known = self._known.get(name)
        if known is None:
            known = any(matching(one, (name,), self._places) for one in self._targets)
            self._known[name] = known
        return known


def resolve(
    targets: Sequence[str],
    names: Sequence[str],
    eligible: Sequence[str],
    rng: random.Random,
    places: Places = NO_PLACES,
) -> list[str]:
    """The nodes that targets mean, each once.

    Args:
        targets: Names, globs, zones, regions, `random`, `random 3`.
        names: Every node there is.
        eligible: Those that a glob or a random choice may hit; a name hits any.
        rng: For the choices.
        places: The zone or region of each node.

    Raises:
        UsageError: If a target means nobody, or more at random than there are.
    """
    chosen: dict[str, None] = {}
    for target in targets:
        if match := _RANDOM.fullmatch(target):
            count = int(match[1] or 1)
            free = [name for name in eligible if name not in chosen]
            if count > len(free):
                raise UsageError(f"{target}: only {len(free)} nodes to choose from")
            found = rng.sample(free, count)
        elif target in names:
            found = [target]
        else:
            found = matching(target, eligible, places)
        if not found:
            raise UsageError(f"{target}: there is no such node at this moment")
        chosen.update(dict.fromkeys(found))
    return list(chosen)
