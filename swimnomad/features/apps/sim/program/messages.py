"""What the simulator, a template and its children send each other, besides turns."""

from collections.abc import Mapping, Sequence

from swimnomad.base.values import Value
from swimnomad.features.apps.sim.program.command import PythonCommand


class Start(Value, frozen=True, kw_only=True):
    """The request to fork a child. The reply is its process ID, or None if that is not safe."""

    name: str
    seed: str
    clock_origin: int
    command: PythonCommand
    directory: str
    environment: Mapping[str, str]
    given_variables: Mapping[str, str]
    """The part of the environment that the scenario has set."""
    own_variables: frozenset[str]
    """The environment variables that differ between nodes."""
    leave_signal: int
    is_test: bool
    """Whether it may exit with 0."""
    is_restarted: bool
    """Whether it may exit with any status."""
    has_open_input: bool
    output: str
    """The file for standard output and standard error."""


class Reap(Value, frozen=True):
    """The request to kill a child and wait for it. The reply is its exit status."""

    pid: int


class Preload(Value, frozen=True):
    """The effect of having imported packages, and the request to import them in the template."""

    modules: Sequence[str]
    variables: Mapping[str, str | None]
    """The environment variables that their top-level code has read."""
