"""Runs scenarios with a network namespace, link and process for each node.

The run executes in a child process that is the init process of a sandbox, so everything disappears
when it exits (see `live.hosts.isolation`). The parent sends the scenario and waits for the result.
"""

import logging
import pickle
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, nullcontext
from functools import partial
from pathlib import Path

import httpx
import trio  # noqa: TID251 - real agents run in real time
from msgspec.structs import replace

from swimnomad.base.redaction import redact
from swimnomad.base.texts import printable
from swimnomad.clusters.program_node import TAIL_WIDTH, ProgramFailed
from swimnomad.errors import ConfigError, OperationError, SwimnomadError, UsageError
from swimnomad.live.hosts import isolation
from swimnomad.live.hosts.cpu_groups import group_folder
from swimnomad.live.hosts.network import TOOLS
from swimnomad.live.hosts.packet_forwarder import why_no_device
from swimnomad.live.runtime.interrupts import interrupts_deferred
from swimnomad.protocol.cluster_events import RunEvent, RunObserver, ignore
from swimnomad.scenario.backends.agents.backend import AgentsBackend, MakeBackend
from swimnomad.scenario.backends.agents.kept_files import run_folder
from swimnomad.scenario.backends.hosts.fleet import HostsFleet
from swimnomad.scenario.backends.hosts.node import check_executables
from swimnomad.scenario.facts.events import (
    OnProgress,
    ProgramExited,
    ProgramFinished,
    ProgramPrinted,
)
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.scenario.facts.user_errors import AppError, AppFailed
from swimnomad.scenario.files.programs import programs_of, requirements_of
from swimnomad.scenario.results.result import Result
from swimnomad.scenario.spec.cluster import DiskCrash, ScenarioCluster
from swimnomad.scenario.spec.network import NetworkSpec
from swimnomad.scenario.spec.node_settings import NodeSettings
from swimnomad.scenario.steps.base.links import needs_carrier
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import TimedStep, all_steps

log = logging.getLogger(__name__)
MODULE = "swimnomad.scenario.backends.hosts.backend"


class HostsBackend(AgentsBackend):
    """Implements `Backend` on hosts, which also have cgroups and disks."""

    fleet: HostsFleet

    def __init__(self, stream: EventStream, fleet: HostsFleet, nursery: trio.Nursery) -> None:
        super().__init__(stream, fleet, nursery)
        self._limited: set[str] = set()
        """The nodes that have a CPU limit."""
        self._disks: dict[str, tuple[bool, float]] = {}
        """The latest `full` and `slow` of each node's disk."""
        for name in fleet.nodes:
            self._follow_program(name)

    def _follow_program(self, name: str) -> None:
        node = self.fleet.nodes[name]
        node.on_finished = partial(self._on_finished, name)
        node.on_output = lambda line: self.stream.emit(ProgramPrinted(self.now, name, line))
        node.on_error = partial(self._on_error, name)

    async def prepare(self, name: str, settings: NodeSettings) -> None:
        await super().prepare(name, settings)
        self._follow_program(name)
        self.fleet.nodes[name].on_restartable_exit = partial(self._on_restartable_exit, name)

    async def open(self, cluster: ScenarioCluster, network: NetworkSpec) -> None:
        """Start all members."""
        await super().open(cluster, network)
        for name, node in self.fleet.nodes.items():
            node.on_restartable_exit = partial(self._on_restartable_exit, name)
            if node.program.restart_after and node.has_ended:  # The clock was not running yet.
                self._on_restartable_exit(name, node.program.restart_after)

    def limit_leave(self, name: str, seconds: float) -> None:
        """Implement `GracePeriods`."""
        self.fleet.nodes[name].grace = seconds

    async def start_tools(self) -> None:
        await self.fleet.start_tools()

    def _on_finished(self, name: str) -> None:
        self.stream.emit(ProgramFinished(self.now, name))
        self.stream.set_life(self.now, name, "left")
        self.watch.stopped(name)

    def _on_restartable_exit(self, name: str, delay: float) -> None:
        self.stream.emit(ProgramExited(self.now, name, delay))
        self.watch.stopped(name)

    def _on_error(self, name: str, headline: str, details: ProgramFailed) -> None:
        if not self.facts.user_errors.all:  # The run ends at the first.
            headline = printable(redact(headline, of_program=True))[:TAIL_WIDTH]
            origin = headline.partition(":")[0]
            error = AppError(name, round(self.now, 6), headline, origin, str(details))
            self.stream.emit(AppFailed(self.now, error))

    async def set_disk(self, name: str, *, crash: DiskCrash, full: bool, slow: float) -> None:
        """Replace the faults of a node's disk. A program may exit because its disk is full."""
        assert crash == "keep", "the loader must reject power cuts"
        node = self.fleet.nodes[name]
        self._disks[name] = full, slow
        node.on_exit = partial(self._on_exit, name) if full else None
        await node.set_disk(full=full, slow=slow)

    def _on_exit(self, name: str) -> None:
        self.stream.set_life(self.now, name, "killed")
        self.watch.stopped(name)

    async def restart(
        self,
        name: str,
        settings: NodeSettings,
        *,
        same_data: bool,
        new_address: bool,
        join: Sequence[str],
    ) -> None:
        """Restart a dead node. The faults of its disk apply again once it is ready."""
        if self.spec.zones:  # A node that replaces another has that node's zone.
            self.fleet.nodes[name].zone = self.facts.nodes.places[name]
        await super().restart(
            name, settings, same_data=same_data, new_address=new_address, join=join
        )
        full, slow = self._disks.get(name, (False, 0.0))
        await self.fleet.nodes[name].set_disk(full=full, slow=slow)

    async def limit_cpu(self, name: str, share: float) -> None:
        """Limit a node's CPU time with a dedicated cgroup."""
        await self.feed(name)
        self._limited.add(name)
        self.watch.slowed.add(name)
        await self.fleet.limit_cpu(name, share)

    async def feed(self, name: str) -> None:
        """End a node's starvation and remove its CPU limit."""
        await super().feed(name)
        if name in self._limited:
            self._limited.remove(name)
            await self.fleet.limit_cpu(name, None)


@contextmanager
def hosts_agents(scenario: Scenario, keep_in: Path | None) -> Iterator[MakeBackend]:
    """Yield the function that creates the backend in a sandbox. Raises as `check_requirements`.

    This process creates the directories, so that it can clean them up even if the child is killed.
    """
    isolation.check_possible(TOOLS)
    check_requirements(scenario)
    for pid in isolation.remove_leftovers():
        log.warning("killed process %d and its hosts, left over from an earlier run", pid)
    limits = "cgroup" in requirements_of(scenario)
    with (
        run_folder(list(scenario.cluster.node_regions), keep_in, _stop_hosts) as folder,
        group_folder() if limits else nullcontext() as groups,
    ):
        fleet = partial(HostsFleet, scenario, folder, has_journals=bool(keep_in), groups=groups)
        yield partial(_make_backend, fleet)


def _stop_hosts(_directory: Path) -> None:
    """Wait for the sandbox of a killed run to end, so that no host still writes its files."""
    isolation.remove_leftovers()


def _make_backend(
    fleet: partial[HostsFleet],
    stream: EventStream,
    client: httpx.AsyncClient,
    nursery: trio.Nursery,
) -> HostsBackend:
    return HostsBackend(stream, fleet(client, nursery), nursery)


def in_sandbox(
    run: Callable[[RunObserver, OnProgress], Result], observer: RunObserver, on_progress: OnProgress
) -> Result:
    """Call a picklable function in a sandboxed child process, and wait for that to exit."""
    task = partial(run, ignore if observer is ignore else _answer, _answer)
    # A new session keeps Ctrl-C from the child, which exits when this process does.
    process = subprocess.Popen(
        isolation.isolated(MODULE),
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        start_new_session=True,
    )
    assert process.stdin is not None
    assert process.stdout is not None
    try:
        pickle.dump(task, process.stdin)
        process.stdin.flush()
        while isinstance(answer := pickle.load(process.stdout), str | RunEvent):
            if isinstance(answer, RunEvent):
                observer(answer)
            else:
                on_progress(answer)
    except EOFError, pickle.UnpicklingError:
        answer = OperationError("the hosts backend exited unexpectedly", may_have_happened=False)
    finally:
        with interrupts_deferred():
            process.stdin.close()
            process.stdout.close()
            process.wait()
    if not isinstance(answer, Result):
        raise answer
    return answer


def main() -> None:
    """Run the pickled task from stdin, and write the replies to stdout (in the child process)."""
    task = pickle.load(sys.stdin.buffer)
    isolation.end_with_the_command()
    try:
        _answer(task())
    except SwimnomadError as error:
        _answer(error)


def _answer(value: str | RunEvent | Result | SwimnomadError) -> None:
    """Send a status line, an event or the final outcome to the parent process."""
    sys.stdout.buffer.write(pickle.dumps(value))
    sys.stdout.buffer.flush()


if __name__ == "__main__":
    main()


def check_requirements(scenario: Scenario) -> None:
    """Check that the scenario's programs exist, and the tools and devices that its steps need.

    Raises:
        UsageError: If not, naming the part of the scenario and the remedy.
    """
    for program in programs_of(scenario):
        check_executables(program)
    steps, required = all_steps(scenario.steps), requirements_of(scenario)
    forwarded = [f'the step "{one.word}"' for one in steps if "delays" in one.args.requirements()]
    if needs_carrier(scenario.network, scenario.cluster.node_places):
        forwarded.append('the "network" section')
    if forwarded and (why := why_no_device()):
        raise UsageError(f"{forwarded[0]} needs a TUN device: {why}")
    if "strace" in required and not shutil.which("strace"):
        raise UsageError('the step "disk" needs the program strace; install the package strace')
    if "cgroup" in required:
        try:
            with group_folder():
                pass
        except UsageError as error:
            raise UsageError(f'the step "starve" needs a cgroup for "cpu": {error}') from None


def check_unplanned(step: TimedStep, scenario: Scenario) -> None:
    """Check that a script's step can run on hosts that were started for this scenario.

    Raises:
        ConfigError: If it needs something that must be prepared before the nodes start.
        UsageError: As `check_requirements`.
    """
    alone = replace(scenario, steps=(step,))
    if (requirements_of(alone) - requirements_of(scenario)) & {"cgroup", "small-disk"}:
        raise ConfigError(
            f"{step.word}: on hosts, a CPU limit or a full disk must be prepared before the nodes"
            " start; use that step in a scenario file"
        )
    check_requirements(alone)
