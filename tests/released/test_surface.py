"""Commands, routes, scenario keywords and Python names of released versions still exist."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from tests.released import (
    EIGHTH,
    FIFTH,
    FIRST,
    FOURTH,
    NINTH,
    SECOND,
    SEVENTH,
    SIXTH,
    THIRD,
    surface,
)


@pytest.mark.parametrize(
    "release",
    [FIRST, SECOND, THIRD, FOURTH, FIFTH, SIXTH, SEVENTH, EIGHTH, NINTH],
    ids=list("123456789"),
)
def test_released_names_still_exist(release: Path) -> None:
    old = json.loads((release / "surface.json").read_text())
    gone = [
        *missing("command", old["commands"], surface.commands()),
        *missing("route", old["routes"], surface.routes()),
        *(f"scenario word {word}" for word in set(old["scenario"]) - surface.scenario_words()),
    ]
    for name, promised in old["python"].items():
        found = surface.python_name(name)
        gone += [name] if found is None else missing(name, promised, found)
    assert not gone


def is_compatible(released: str, today: str) -> bool:
    """Return whether two names are equal, or a method has only gained parameters at the end."""
    start = released.removesuffix(")").removesuffix(", options")
    return today == released or ("(" in released and today.startswith(f"{start}, "))


def missing(kind: str, old: dict[str, list[str]], now: dict[str, list[str]]) -> list[str]:
    """Return the released names, and their entries, that no longer exist."""
    return [
        *(f"{kind} {name}" for name in old.keys() - now.keys()),
        *(
            f"{kind} {name}: {word}"
            for name in old.keys() & now.keys()
            for word in old[name]
            if not any(is_compatible(word, one) for one in now[name])
        ),
    ]
