"""The SCENARIO argument: a file, or the name of a built-in scenario."""

import os
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

import click
lazy from click.shell_completion import CompletionItem

from swimnomad.errors import UsageError
lazy from swimnomad.scenario.files.shipped import find_scenario, scenario_names, suggest_scenario

ENDINGS = (".yaml", ".yml")


@dataclass(frozen=True)
class ScenarioFile:
    """A scenario's path and the argument that named it, for use in printed commands."""

    word: str
    path: Path

    @property
    def stem(self) -> str:
        """The file name without its extension."""
        return self.path.stem

    @property
    def own_path(self) -> Path | None:
        """The path of a user's file; None for a built-in scenario."""
        return self.path if self.path == Path(self.word) else None


class ScenarioType(click.ParamType):  # type: ignore[type-arg]  # not generic in Click 8.2
    """A parameter type for a path or a built-in scenario name. An existing path wins."""

    name = "scenario"

    def convert(
        self, value: str | ScenarioFile, param: click.Parameter | None, ctx: click.Context | None
    ) -> ScenarioFile:
        """Resolve the argument to a scenario file.

        Raises:
            UsageError: If it is neither an existing path nor a built-in scenario.
        """
        if isinstance(value, ScenarioFile):
            return value
        path = Path(value)
        if os.path.lexists(value):
            return ScenarioFile(value, path)
        if (shipped := find_scenario(value)) is not None:
            return ScenarioFile(value, shipped)
        text = f"{value}: No such file"
        if path.name == value and path.suffix not in ENDINGS:
            text += " or built-in scenario; see `swimnomad scenarios`"
        raise UsageError(text + suggest_scenario(value))

    def shell_complete(
        self, ctx: click.Context, param: click.Parameter, incomplete: str
    ) -> list[CompletionItem]:
        """Complete built-in scenario names and file paths."""
        # The shell's own file completion is better, but cannot be mixed with other candidates.
        if names := complete_name(incomplete):
            return [*names, *map(CompletionItem, _files(incomplete))]
        return [CompletionItem(incomplete, type="file")]


def complete_name(incomplete: str) -> list[CompletionItem]:
    """Return completions for the built-in scenario names with this prefix."""
    return [CompletionItem(name) for name in scenario_names() if name.startswith(incomplete)]


def _files(incomplete: str) -> list[str]:
    """Return the scenario files and directories with this prefix."""
    directory, prefix = os.path.split(incomplete)
    found = []
    with suppress(OSError), os.scandir(directory or ".") as entries:
        for entry in entries:
            if entry.name.startswith(prefix) and not entry.name.startswith("."):
                path = os.path.join(directory, entry.name)
                if entry.is_dir():
                    found.append(f"{path}/")
                elif entry.name.endswith(ENDINGS):
                    found.append(path)
    return sorted(found)
