"""The part of a script's cluster that differs between simulated nodes and real agents."""

from abc import ABC, abstractmethod
from collections.abc import Callable, Coroutine
from contextlib import AbstractContextManager, nullcontext
from functools import partial
from typing import Any, Concatenate, NamedTuple

from msgspec.structs import replace
lazy import httpx

from swimnomad.base.node_names import NodeResolver, RaftRoles
from swimnomad.errors import UsageError
from swimnomad.scenario.facts.events import CheckResult
from swimnomad.scenario.files.aliases import renamed, role_names, uses_role_names
from swimnomad.scenario.results.result import Result
from swimnomad.scenario.running.actions import Action
from swimnomad.scenario.spec.target_fields import targets_in
from swimnomad.scenario.steps.base.check import Expectation
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import TimedStep
from swimnomad.scripting.playback import Playback
from swimnomad.scripting.script import Script
from swimnomad.tools.report.record import RecordLine
lazy from swimnomad.features.apps.processes.application import Application
lazy from swimnomad.scenario.running.paths import Faults

type Call[**P, T] = Callable[Concatenate[Playback, P], Coroutine[Any, Any, T]]
"""An async method of `Playback`."""


class MemberView(NamedTuple):
    """An entry in a node's member list.

    Attributes:
        status: `alive`, `leaving`, `left` or `failed`, as `serf members` shows it.
        suspected: Whether the node suspects the member. Its status is still `alive` then.
    """

    name: str
    address: str
    status: str
    suspected: bool
    tags: dict[str, str]


class Driver(ABC):
    """Owns a `Playback`, and calls it for a script.

    Attributes:
        script: The calls that have completed.
        on: The name of the backend.
        app: The user's code, if simulated nodes run any.
        has_sent_requests: Whether the script has used `http`.
        is_real_time: Whether time also passes between the calls.
        lock: Held by a call that advances the run, so that threads take turns. Real agents need
            none, because their worker process answers one call at a time.
    """

    script: Script
    on: str
    app: Application | None = None
    has_sent_requests = False
    is_real_time = False
    lock: AbstractContextManager[object] = nullcontext()

    @property
    @abstractmethod
    def now(self) -> float:
        """The run's time in seconds."""

    @abstractmethod
    def read[T](self, query: Callable[[Playback], T]) -> T:
        """Return the answer of a method that changes nothing. This also works after `close`."""

    @abstractmethod
    def advancing(self) -> AbstractContextManager[None]:
        """Return the context in which to advance the run, and then update `script`."""

    @abstractmethod
    def call[**P, T](self, method: Call[P, T], /, *args: P.args, **kwargs: P.kwargs) -> T:
        """Run a method to its end."""

    @abstractmethod
    def do(self, step: TimedStep, before: Script) -> Action:
        """Run a step as `Playback.do` does. `before` is the script before the step's wait.

        Raises:
            UsageError: If the step was rejected, and has changed nothing.
        """

    @abstractmethod
    def expect(self, expectation: Expectation, earliest: float) -> CheckResult:
        """Add a check as `Playback.expect` does."""

    @abstractmethod
    def members(self, node: str) -> list[MemberView]:
        """Return the member list of a known node."""

    @abstractmethod
    def connect(
        self, node: str, port: int | None, options: dict[str, Any], wait: Callable[[float], None]
    ) -> tuple[str, httpx.BaseTransport]:
        """Return the URL of a known node, and a transport. `wait` advances the run to a time."""

    def client(self, url: str, transport: httpx.BaseTransport, **options: Any) -> httpx.Client:  # noqa: ANN401
        """Return a client for the result of `connect`."""
        return httpx.Client(base_url=url, transport=transport, trust_env=False, **options)

    def path(self, origin: str, host: str) -> tuple[Faults, Faults]:
        """Return the answer of `Playback.path`."""
        return self.read(partial(Playback.path, origin=origin, host=host))

    @abstractmethod
    def logs(self) -> dict[str, str]:
        """Return the log of each node."""

    @abstractmethod
    def result(self) -> Result:
        """Return the result so far."""

    @abstractmethod
    def close(self) -> CheckResult | None:
        """Release the nodes. Once, return the failure if an attached cluster is not as it was."""

    def report_lines(self) -> list[RecordLine]:
        """Return the lines of the record for a report."""
        return self.read(Playback.lines)

    def resolved(self, part: Scenario) -> Scenario:
        """Return a scenario with this cluster's names in its steps and checks."""
        if not uses_role_names(part):
            return part
        whole = replace(self.script.setup, steps=(*self.script.starts, *part.steps))
        names = role_names(whole, self.script.aliases)
        targets = targets_in((part.steps, part.expect))
        self.script.aliases.update(name for name in targets if names.get(name, name) != name)
        return renamed(part, names)

    def names(self) -> dict[str, str]:
        """Return the node that each name stands for."""
        starts = replace(self.script.setup, steps=tuple(self.script.starts))
        names = role_names(starts, self.script.aliases)
        return names | {name: name for name in self.read(Playback.lives)}

    def node_named(self, name: str) -> str:
        """Return the node for a name, an alias or a role, or raise `UsageError`."""
        if name in self.read(Playback.lives):
            return name
        node = NodeResolver(self.names(), self.roles).node(str(name))
        self.script.aliases.add(name)
        return node

    def place_named(self, name: str) -> str:
        """Return a zone, region or site as it is, and anything else as `node_named` does."""
        setup = self.script.setup
        places = {*setup.cluster.zones, *setup.cluster.by_region, *setup.network.sites}
        return name if name in places else self.node_named(name)

    def roles(self) -> dict[str, RaftRoles]:
        """Return the roles in each region that has a leader, or raise `UsageError` without Raft."""
        if not self.script.setup.cluster.raft:
            raise UsageError(self.no_raft)
        return self.read(Playback.roles)

    @property
    def no_raft(self) -> str:
        """The error for a request that needs a leader, in a cluster that only gossips."""
        if attached := self.script.setup.attached:
            return f"no Raft servers were found in {attached.title}"
        return "the nodes only gossip, and have no leader; pass raft=True"
