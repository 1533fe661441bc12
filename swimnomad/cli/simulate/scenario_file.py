"""A scenario on the command line: a file, or the name of one that comes with the program."""

from __future__ import annotations

import os
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

import click

if TYPE_CHECKING:
    from click.shell_completion import CompletionItem

ENDINGS = (".yaml", ".yml")


@dataclass(frozen=True)
class ScenarioFile:
    """A file, and the word that the user gave for it: commands to repeat a run have that word."""

    word: str
    path: Path

    @property
    def stem(self) -> str:
        """The file's name without its ending."""
        return self.path.stem


class ScenarioType(click.ParamType[ScenarioFile]):
    """Takes a path, or a name as `swimnomad scenarios` lists it; what is there as a path wins."""

    name = "scenario"

    def convert(
        self, value: str | ScenarioFile, param: click.Parameter | None, ctx: click.Context | None
    ) -> ScenarioFile:
        """Find the file.

        Raises:
            UsageError: If there is neither such a file nor such a name.
        """
        if isinstance(value, ScenarioFile):
            return value
        path = Path(value)
        if os.path.lexists(value):
            return ScenarioFile(value, path)
        from swimnomad.errors import UsageError
        from swimnomad.scenario.files.shipped import find_scenario, suggest_scenario

        if (shipped := find_scenario(value)) is not None:
            return ScenarioFile(value, shipped)
        text = f"{value}: No such file"
        if path.name == value and path.suffix not in ENDINGS:
            text += ", and no scenario of that name in `swimnomad scenarios`"
        raise UsageError(text + suggest_scenario(value))

    def shell_complete(
        self, ctx: click.Context, param: click.Parameter, incomplete: str
    ) -> list[CompletionItem]:
        """Names that begin so, and files.

        A shell completes files better than we can, but only where nothing else is offered.
        """
        from click.shell_completion import CompletionItem

        if names := complete_name(incomplete):
            return [*names, *map(CompletionItem, _files(incomplete))]
        return [CompletionItem(incomplete, type="file")]


def complete_name(incomplete: str) -> list[CompletionItem]:
    """Shipped scenarios whose names begin so."""
    from click.shell_completion import CompletionItem

    from swimnomad.scenario.files.shipped import scenario_names

    return [CompletionItem(name) for name in scenario_names() if name.startswith(incomplete)]


def _files(incomplete: str) -> list[str]:
    """Scenario files and folders that begin so."""
    folder, beginning = os.path.split(incomplete)
    found = []
    with suppress(OSError), os.scandir(folder or ".") as entries:
        for entry in entries:
            if entry.name.startswith(beginning) and not entry.name.startswith("."):
                path = os.path.join(folder, entry.name)
                if entry.is_dir():
                    found.append(f"{path}/")
                elif entry.name.endswith(ENDINGS):
                    found.append(path)
    return sorted(found)
