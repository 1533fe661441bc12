"""The user's commands, `cluster.program`: their arguments, environment and data directories."""

import os
import shutil
import signal
from random import Random

from swimnomad.base.file_limit import require_open_files
from swimnomad.features.apps.processes.application import Application, NodeStart
from swimnomad.features.apps.sim.program.command import parse_command
from swimnomad.features.apps.sim.program.directories import create_directory, remove_directory
from swimnomad.features.apps.sim.program.messages import Start
from swimnomad.features.apps.sim.program.process import ChildProcess
from swimnomad.products.launch import expand, placeholders_in

UPTIME_MAX = 100_000
"""Seconds for which a host may have been running when the simulation starts."""
FILES_PER_NODE, SPARE_FILES = 3, 32
"""Open files for the pipes and the output of each process, and for everything else."""
_ENVIRONMENT = {"PYTHONHASHSEED": "0", "PYTHONUNBUFFERED": "1"}


class Programs(Application):
    """Runs each start of a node in a child process."""

    def __init__(self, *, is_recorded: bool = False) -> None:
        super().__init__(is_recorded=is_recorded)
        self._directory = create_directory()
        self._clock_origins: dict[str, int] = {}

    def _start(self, start: NodeStart) -> ChildProcess:
        name, program = start.name, start.program_of(start.name)
        nodes = len(start.addresses)
        require_open_files(nodes, nodes * FILES_PER_NODE + SPARE_FILES)
        data = self._directory / str(start.index + 1) / "data"
        if not start.keeps_data:
            shutil.rmtree(data, ignore_errors=True)
        data.mkdir(parents=True, exist_ok=True)
        values = start.placeholders(data)
        program.check_directory()
        words = [program.find(program.command[0]), *expand(program.command[1:], values)]
        variables = program.environment(values)
        origin = Random(f"{start.seed}/uptime").randrange(UPTIME_MAX)
        return ChildProcess(
            Start(
                name=name,
                seed=start.seed,
                clock_origin=self._clock_origins.setdefault(name, origin),
                command=parse_command(words, program.env.get("PATH")),
                directory=os.path.abspath(program.directory),
                environment={**os.environ, **_ENVIRONMENT, **variables},
                given_variables=variables,
                own_variables=frozenset(
                    variable for variable, text in program.env.items() if placeholders_in(text)
                ),
                leave_signal=signal.Signals[f"SIG{program.leave_signal}"],
                is_test=program.test,
                is_restarted=program.restart_after is not None,
                has_open_input=program.stdin == "open",
                output=str(data.parent / "output"),
            )
        )

    def close(self) -> None:
        """Kill the processes, and delete their data directories."""
        try:
            super().close()
        finally:
            remove_directory(self._directory)
