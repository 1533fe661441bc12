"""The options that select the program of the nodes, or their application."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import click
lazy from msgspec.structs import replace

from swimnomad.cli.common.options import option
lazy from swimnomad.base.user_code import code_permission
lazy from swimnomad.features.apps.with_app import with_app
lazy from swimnomad.scenario.files.like import Likeness
lazy from swimnomad.scenario.files.loader import check_backend, load_tree, read_tree
lazy from swimnomad.scenario.files.programs import check_commands_allowed
lazy from swimnomad.scenario.spec.capabilities import ATTACHED, capabilities
lazy from swimnomad.scenario.spec.initial_conditions import AttachedCluster
lazy from swimnomad.scenario.steps.base.scenario import Scenario
lazy from swimnomad.tools.sweep.grid import Grid
lazy from swimnomad.tools.sweep.settings import Setting

binary_option = option(
    "--binary",
    default="",
    metavar="FILE",
    help="Executable of the product on hosts. [default: found on PATH]",
)


def _permit_code(ctx: click.Context, _: click.Parameter, is_allowed: bool) -> bool:
    ctx.with_resource(code_permission(is_allowed=is_allowed, remedy="add --allow-commands"))
    return is_allowed


allow_commands_option = option(
    "--allow-commands",
    is_flag=True,
    callback=_permit_code,
    help="Run the app, modules or commands that the scenario or program file names, with your"
    " permissions.",
)


def program_options[Command: Callable[..., object]](command: Command) -> Command:
    """Add `--program`, `--binary` and `--allow-commands` to a command."""
    program = option(
        "--program",
        default="",
        metavar="NAME",
        help="Program that the nodes run on hosts or with --attach: a product such as consul,"
        " nomad, serf or alertmanager, or a YAML file that describes your own. A Python program"
        " also runs on sim.",
    )
    return program(binary_option(allow_commands_option(command)))


def app_options[Command: Callable[..., object]](command: Command) -> Command:
    """Add `--app` and `--app-members` to a command."""
    app = option(
        "--app",
        default="",
        metavar="MODULE:FUNCTION",
        help="Async Python function that each simulated node runs, from the current directory.",
    )
    members = option(
        "--app-members",
        default="",
        metavar="MODULE:FUNCTION",
        help="Function that returns a node's member list, if --app has its own gossip protocol.",
    )
    return app(members(command))


@dataclass(frozen=True)
class ProgramChoice:
    """The values of the options."""

    program: str = ""
    binary: str = ""
    allow_commands: bool = False
    app: str = ""
    app_members: str = ""

    def __post_init__(self) -> None:
        if self.app_members and not self.app:
            raise click.UsageError("--app-members requires --app")

    @property
    def arguments(self) -> list[str]:
        """The options as they appear on a command line."""
        words = ["--program", self.program] if self.program else []
        words += ["--binary", self.binary] if self.binary else []
        words += ["--app", self.app] if self.app else []
        words += ["--app-members", self.app_members] if self.app_members else []
        return [*words, "--allow-commands"] if self.allow_commands else words

    def check_backends(self, *backends: str) -> None:
        """Raise a usage error if a program is selected, but no backend can run it."""
        is_file = self.program.lower().endswith((".yaml", ".yml"))
        runs_python = any(capabilities(one).runs_python for one in backends)
        runs_programs = any(capabilities(one).runs_programs for one in backends)
        may_be_python = is_file and not self.binary and runs_python
        if (self.program or self.binary) and not (runs_programs or may_be_python):
            raise click.UsageError(f"{self.arguments[0]} requires the hosts backend; use --on")
        if self.app and not runs_python:
            raise click.UsageError("--app requires the sim backend")

    def load(
        self,
        path: Path,
        backend: str,
        found: AttachedCluster | None = None,
        settings: Sequence[Setting] = (),
        like: Likeness | None = None,
    ) -> Scenario:
        """Load a scenario with the selected program and `--set`. Its commands may then be run.

        Raises:
            ConfigError: If the file is invalid, or the backend or program cannot run it.
            UsageError: If it names commands, and they are not allowed.
        """
        if found is None:
            check_backend(backend)
        on, program = (ATTACHED, "") if found else (backend, self.program)
        load = partial(load_tree, path=path, on=on, program=program, found=found, like=like)
        if settings:
            grid = Grid(path, settings, None, load=load, like=like)
            scenario = grid.scenario(next(iter(grid)))
        else:
            scenario = load(read_tree(path, like))
        return scenario if found else self.apply(scenario)

    def apply(self, scenario: Scenario) -> Scenario:
        """Check that the file's commands are allowed. Then apply `--app` or `--binary`."""
        if self.app:  # It replaces the programs. The loader has checked modules and steps.
            return with_app(scenario, self.app, self.app_members)
        if not self.allow_commands:
            check_commands_allowed(scenario, "add --allow-commands")
        if not self.binary:
            return scenario
        program = scenario.cluster.main_program
        if scenario.cluster.program is None or program.command:
            raise click.UsageError("--binary requires a built-in product; add --program NAME")
        binary = Path(self.binary).expanduser()
        is_file = "/" in self.binary or binary.is_file()
        program = replace(program, binary=str(binary.absolute()) if is_file else self.binary)
        # The product's name may also be a key of `programs`, which would take precedence.
        others = scenario.cluster.programs
        programs = {**others, program.product: program} if program.product in others else others
        return replace(
            scenario, cluster=replace(scenario.cluster, program=program, programs=programs)
        )
