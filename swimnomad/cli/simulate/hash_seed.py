"""Makes the order of an application's sets the same in every run of a command."""

import os
import sys
from pathlib import Path
lazy from collections.abc import Iterable

from swimnomad.base.platforms import IS_WINDOWS
lazy from swimnomad.base.children import module_command
lazy from swimnomad.scenario.steps.base.scenario import Scenario


def fix_hash_seed(scenarios: Iterable[Scenario], inputs: Iterable[Path]) -> None:
    """Restart the command with `PYTHONHASHSEED=0` if it runs an application.

    Python reads that variable only at start-up. Nothing happens if another program has called the
    command as a function, or if an input was a pipe, which cannot be read again.
    """
    is_program = Path(sys.argv[0].removesuffix("__main__.py")).name == "swimnomad"
    if IS_WINDOWS or not is_program or os.environ.get("PYTHONHASHSEED") == "0":
        return
    if any(scenario.cluster.runs_function for scenario in scenarios) and all(
        path.is_file() or path.is_dir() for path in inputs
    ):
        command = [*module_command("swimnomad"), *sys.argv[1:]]
        os.execve(command[0], command, {**os.environ, "PYTHONHASHSEED": "0"})
