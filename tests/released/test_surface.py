"""Commands, routes, scenario keywords and Python names of released versions still exist."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from tests.released import FIRST, SECOND, surface


@pytest.mark.parametrize("release", [FIRST, SECOND], ids=["1", "2"])
def test_everything_that_could_be_called_can_be_called(release: Path) -> None:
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


def missing(kind: str, old: dict[str, list[str]], now: dict[str, list[str]]) -> list[str]:
    """What is gone of named lists."""
    return [
        *(f"{kind} {name}" for name in old.keys() - now.keys()),
        *(
            f"{kind} {name}: {word}"
            for name in old.keys() & now.keys()
            for word in set(old[name]) - set(now[name])
        ),
    ]
