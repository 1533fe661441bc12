"""Starts runs on real agents. Each launcher imports only its own backend."""

from collections.abc import AsyncIterator
from contextlib import AbstractContextManager, asynccontextmanager
from functools import partial

from swimnomad.base.platforms import require_linux, require_unix
from swimnomad.protocol.cluster_events import RunObserver
from swimnomad.scenario.facts.events import OnProgress
from swimnomad.scenario.launching.building import Launcher, RunOptions, build_run, launcher_of
from swimnomad.scenario.results.result import Result
from swimnomad.scenario.running.playing import Player
from swimnomad.scenario.running.runner import Run
from swimnomad.scenario.spec.capabilities import ATTACHED
from swimnomad.scenario.steps.base.scenario import Scenario
lazy from swimnomad.clusters.api import open_client
lazy from swimnomad.clusters.docker.engine import ContainerEngine
lazy from swimnomad.live.hosts import isolation
lazy from swimnomad.live.hosts.network import TOOLS
lazy from swimnomad.live.runtime.nurseries import run_interruptible
lazy from swimnomad.scenario.backends.agents.backend import AgentsBackend, MakeBackend
lazy from swimnomad.scenario.backends.attach.backend import attached_agents
lazy from swimnomad.scenario.backends.compose.backend import compose_agents
lazy from swimnomad.scenario.backends.hosts.backend import (
    check_requirements,
    hosts_agents,
    in_sandbox,
)
lazy from swimnomad.scenario.backends.live import live_agents


@asynccontextmanager
async def real_run(
    scenario: Scenario, seed: int, options: RunOptions, agents: MakeBackend
) -> AsyncIterator[Run[AgentsBackend]]:
    """Build a run on the result of `real_agents`. Close it before leaving the block."""
    async with open_client() as (client, nursery):
        yield build_run(scenario, seed, options, lambda stream: agents(stream, client, nursery))


def _run_on(
    agents: MakeBackend, scenario: Scenario, seed: int, observer: RunObserver, progress: OnProgress
) -> Result:
    async def main() -> Result:
        options = RunOptions(watched_by=observer, on_progress=progress)
        async with real_run(scenario, seed, options, agents) as run:
            return await Player(run).play()

    return run_interruptible(main)


class AgentsLauncher(Launcher):
    """Base class for the backends with real agents."""

    def agents(
        self, scenario: Scenario, options: RunOptions
    ) -> AbstractContextManager[MakeBackend]:
        """Prepare the backend, for `real_run`."""
        raise NotImplementedError

    def run(self, scenario: Scenario, seed: int, options: RunOptions) -> Result:
        with self.agents(scenario, options) as agents:
            return _run_on(agents, scenario, seed, options.watched_by, options.on_progress)


class LiveLauncher(AgentsLauncher):
    """Starts a process for each node."""

    def check_machine(self, scenario: Scenario | None = None) -> None:
        require_unix("the live backend")

    def agents(
        self, scenario: Scenario, options: RunOptions
    ) -> AbstractContextManager[MakeBackend]:
        self.check_machine()
        return live_agents(scenario, options.keep_in, options.base)


class HostsLauncher(AgentsLauncher):
    """Starts each node in its own network namespace. Its agents work only inside a sandbox."""

    def check_machine(self, scenario: Scenario | None = None) -> None:
        require_linux("the hosts backend")
        isolation.check_possible(TOOLS)
        if scenario is not None:
            check_requirements(scenario)

    def agents(
        self, scenario: Scenario, options: RunOptions
    ) -> AbstractContextManager[MakeBackend]:
        require_linux("the hosts backend")
        return hosts_agents(scenario, options.keep_in)

    def run(self, scenario: Scenario, seed: int, options: RunOptions) -> Result:
        with self.agents(scenario, options) as agents:
            work = partial(_run_on, agents, scenario, seed)
            return in_sandbox(work, options.watched_by, options.on_progress)


class ComposeLauncher(AgentsLauncher):
    """Starts a container for each node."""

    def check_machine(self, scenario: Scenario | None = None) -> None:
        require_unix("the compose backend")
        ContainerEngine.find()

    def agents(
        self, scenario: Scenario, options: RunOptions
    ) -> AbstractContextManager[MakeBackend]:
        require_unix("the compose backend")
        return compose_agents(options.keep_in)


class AttachLauncher(AgentsLauncher):
    """Uses the cluster in `RunOptions.running`."""

    def agents(
        self, scenario: Scenario, options: RunOptions
    ) -> AbstractContextManager[MakeBackend]:
        assert options.running is not None
        return attached_agents(options.running, options.keep_in, logs_waits=options.logs_waits)


def real_agents(scenario: Scenario, options: RunOptions) -> AbstractContextManager[MakeBackend]:
    """Prepare a backend with real agents, for `real_run`."""
    launcher = launcher_of(ATTACHED if options.running else options.on)
    assert isinstance(launcher, AgentsLauncher)
    return launcher.agents(scenario, options)
