"""The built-in scenarios, by name: `kill-one`, `hosts/hundred-hosts`.

A wheel has them inside the package, next to the JSON Schema. A checkout has them in `scenarios/`;
`pyproject.toml` maps one location to the other.
"""

import os
import re
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from swimnomad.base.suggestions import did_you_mean
from swimnomad.errors import UsageError

ENDING = ".yaml"
NETWORKS = "networks"
"""The subdirectory with the built-in network files."""
SCHEMA_NAME = "scenario.schema.json"
TOPICS = (
    "crashes and restarts",
    "leaving and pruning",
    "rollouts",
    "storms in large pools",
    "slow nodes and wrong clocks",
    "bad networks",
    "leaders and writes",
    "events, queries and keys",
    "names and neighbouring clusters",
    "clusters to explore",
)
"""The topics, in listing order."""
_PACKAGE = Path(__file__).resolve().parents[2]
_ABOUT = re.compile(r"^# Topic: (.+)\. Backends: (.+)\.$", re.MULTILINE)


@dataclass(frozen=True)
class ShippedScenario:
    """The metadata in the header comments of a built-in scenario.

    Attributes:
        name: Its path below the scenario directory, without the extension.
        topic: One of `TOPICS`.
        backends: The backends it is meant for: `all`, `sim`, `model` or `hosts`.
        lesson: The question that it answers.
        path: The file.
    """

    name: str
    topic: str
    backends: str
    lesson: str
    path: Path


def library_folder() -> Path:
    """Return the directory of the built-in scenarios and their traces."""
    packaged = _PACKAGE / "shipped"
    return packaged if packaged.is_dir() else _PACKAGE.parent / "scenarios"


def schema_path() -> Path:
    """Return the path of the JSON Schema for scenario files."""
    packaged = _PACKAGE / "shipped" / SCHEMA_NAME
    return packaged if packaged.is_file() else _PACKAGE.parent / "docs" / SCHEMA_NAME


@cache
def scenario_names() -> tuple[str, ...]:
    """Return the names of all built-in scenarios, without reading them."""
    folder = library_folder()
    found = (path.relative_to(folder) for path in folder.rglob(f"*{ENDING}"))
    names = (path.with_suffix("").as_posix() for path in found if path.parts[0] != NETWORKS)
    return tuple(sorted(names, key=_order))


@cache
def network_names() -> tuple[str, ...]:
    """Return the names of all built-in networks, without reading them."""
    return tuple(sorted(path.stem for path in (library_folder() / NETWORKS).glob(f"*{ENDING}")))


def find_network(name: str) -> Path | None:
    """Return the file of a built-in network, or None. The extension is optional."""
    bare = name.removesuffix(ENDING)
    return library_folder() / NETWORKS / f"{bare}{ENDING}" if bare in network_names() else None


def _order(name: str) -> tuple[int, str]:
    return name.count("/"), name


def find_scenario(name: str) -> Path | None:
    """Return the file of a built-in scenario, or None. The extension is optional."""
    bare = name.removesuffix(ENDING)
    return library_folder() / f"{bare}{ENDING}" if bare in scenario_names() else None


def suggest_scenario(word: str) -> str:
    """Return a "did you mean" suffix for an unknown scenario name or path."""
    return did_you_mean(Path(word).name.removesuffix(ENDING), scenario_names())


def shipped_scenarios() -> list[ShippedScenario]:
    """Return all built-in scenarios, sorted by topic.

    Raises:
        UsageError: If the package was built without them.
    """
    if not scenario_names():
        raise UsageError("this package was built without the built-in scenarios")
    found = [_read_head(name) for name in scenario_names()]
    return sorted(found, key=lambda one: TOPICS.index(one.topic))


def _read_head(name: str) -> ShippedScenario:
    path = library_folder() / f"{name}{ENDING}"
    text = path.read_text(encoding="utf-8")
    about = _ABOUT.search(text)
    assert about is not None, f"{path} has no topic and backends in its header"
    lesson = text.partition("\n")[0].removeprefix("# ")
    return ShippedScenario(name, about[1], about[2], lesson, path)


def traces_of(path: Path) -> dict[str, Path]:
    """Return the trace files that a built-in scenario uses, keyed by name."""
    text = path.read_text(encoding="utf-8")
    traces = sorted((library_folder() / "traces").iterdir())
    named = {Path(os.path.relpath(trace, path.parent)).as_posix(): trace for trace in traces}
    return {name: trace for name, trace in named.items() if name in text}
