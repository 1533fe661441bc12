"""The fixture: a `Cluster` inside the test's process, whose nodes have ports for any client."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Literal, Unpack, cast

import httpx
import trio
from msgspec.structs import replace

from swimnomad.base.names import Address
from swimnomad.base.node_names import numbered_names
from swimnomad.errors import OperationError, UsageError
from swimnomad.live.cluster.spec import SIMULATED_NODES_MAX
from swimnomad.products.product import Profile
from swimnomad.scenario.files.aliases import renamed
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scripting import worker
from swimnomad.scripting.arguments import StepOptions, StepResult
from swimnomad.scripting.cluster import Cluster
from swimnomad.scripting.playback import Playback
from swimnomad.scripting.real_driver import RealDriver
from swimnomad.scripting.session import ExpectationFailed
from swimnomad.testing.options import QUICK_HEARTBEATS, Keywords, Options, secret_of
from swimnomad.testing.playbacks import FixturePlayback, SkippingPlayback, ThreadPlayback
from swimnomad.tools.served.description import bare_scenario, check_description, with_short_names

REAL_WAIT, SIMULATED_WAIT = 30.0, 600.0
"""The default timeouts in seconds. The second is longer than any of Nomad's."""
POLL_MIN, SKIP_MAX = 0.05, 1.0
"""Seconds between two evaluations. In simulated time, they grow to a fifth of the wait so far."""


class _Driver(RealDriver):
    """Also takes `node-3` for s3, and `client-1` for c1, as on an attached cluster."""

    def _numbered(self) -> dict[str, str]:
        cluster = self.script.setup.cluster
        numbered, taken = (
            numbered_names(cluster.node_regions, cluster.client_places),
            cluster.all_places,
        )
        return {alias: name for alias, name in numbered.items() if alias not in taken}

    def resolved(self, part: Scenario) -> Scenario:
        return super().resolved(renamed(part, self._numbered()))

    def names(self) -> dict[str, str]:
        return self._numbered() | super().names()


class RunningCluster(Cluster):
    """A `Cluster` with the servers s1, s2, … and the client nodes c1, c2, …."""

    _driver: RealDriver

    def __init__(self, setup: Scenario, on: str, make_playback: worker.MakePlayback) -> None:
        launch = partial(worker.in_thread, make_playback)
        self._open(_Driver(worker.Start(setup, 1, on), launch), seed=1)
        self._is_simulated = capabilities(on).is_simulated

    @property
    def names(self) -> list[str]:
        """The names of the agents that are running or paused."""
        nodes = self._driver.read(Playback.nodes)
        return [name for name, node in nodes.items() if node.state in ("running", "paused")]

    @property
    def leader(self) -> str:
        """The name of the leader. Empty if there is none."""
        return super().leader if self._script.setup.cluster.raft else ""

    def http_url(self, name: str = "s1") -> str:
        """Return the base URL of an agent's HTTP API, such as `http://127.70.3.1:40123`."""
        return str(self._driver.ask(FixturePlayback.url_of, self._driver.node_named(name)))

    def http_address(self, name: str = "s1") -> Address:
        """Return the host and port of an agent's HTTP API."""
        url = httpx.URL(self.http_url(name))
        return Address(url.host, cast(int, url.port))

    def statuses(self, name: str = "s1") -> dict[str, str]:
        """Map each member that an agent knows to its status: alive, leaving, left or failed."""
        nodes = self.nodes
        return {
            one.name if one.name in nodes else one.name.rpartition(".")[0]: one.status
            for one in self.members(name)
        }

    def token(self, policy: str | None = None) -> str:
        """Return the token secret for a policy in `acl`, or the management token by default."""
        return secret_of(self._driver.ask(FixturePlayback.secrets), policy)

    def heal(
        self,
        step: str | StepResult | Sequence[str | StepResult] = (),
        **options: Unpack[StepOptions],
    ) -> StepResult:
        """End some faults, or all. After all, the servers rejoin at once instead of within 30 s."""
        result = super().heal(step, **options)
        servers = [name for name, life in self.nodes.items() if life == "running"]
        # In the first round, each server learns that it was marked failed, and refutes that. The
        # second round delivers the refutations, which gossip may not send to failed members.
        for _ in range(2 if result.nodes and servers[1:] and not step else 0):
            self.join(servers[1:], to=servers[0])
        return result

    def wait_until(self, condition: Callable[[], object], timeout: float | None = None) -> None:
        """Let time pass until `condition` is true. It may query the agents with any client.

        The default timeout is 30 s, or 600 simulated seconds.

        Raises:
            OperationError: If it is still false after `timeout` seconds.
        """
        limit, start = self._limit(timeout), self.now
        while not condition():
            if (waited := self.now - start) >= limit:
                raise self._timed_out(limit)
            skip = min(waited / 5, SKIP_MAX) if self._is_simulated else 0.0
            self.run(min(max(skip, POLL_MIN), limit - waited))

    def wait_converged(self, timeout: float | None = None) -> None:
        """Let time pass until membership has converged; see `wait_until`."""
        limit = self._limit(timeout)
        try:
            self.run(until="converged", timeout=limit)
        except ExpectationFailed as error:
            raise self._timed_out(limit) from error

    def _limit(self, timeout: float | None) -> float:
        if trio.lowlevel.in_trio_task():
            raise UsageError(
                "the waits of `nomad_cluster` and `running_cluster` would block all trio tasks;"
                " in a trio test, use `async with swimnomad.testing.local_cluster()`"
            )
        default = SIMULATED_WAIT if self._is_simulated else REAL_WAIT
        return default if timeout is None else timeout

    def _timed_out(self, limit: float) -> OperationError:
        unit = "s of simulated time" if self._is_simulated else "s"
        text = f"the condition was not met within {limit:g} {unit}"
        return OperationError(text, may_have_happened=False)


@contextmanager
def running_cluster(
    count: int = 3, *, on: Literal["live", "sim"] = "live", **keywords: Unpack[Keywords]
) -> Iterator[RunningCluster]:
    """Run a cluster during a `with` block. The other arguments are the attributes of `Options`.

    With `on="sim"`, up to 10,000 nodes are simulated, and take neither `config` nor `fake_jobs`.

    Raises:
        UsageError: If the settings are invalid.
        OperationError: If the cluster did not become ready.
    """
    if on not in ("live", "sim"):
        raise UsageError(f"on must be 'live' or 'sim', got {on!r}")
    options = Options(count, **keywords)
    with TemporaryDirectory(prefix="swimnomad-") as directory:
        is_simulated = capabilities(on).is_simulated
        setup, playback = _simulated(options) if is_simulated else _real(options, Path(directory))
        with RunningCluster(replace(setup, exact_timing=True), on, playback) as cluster:
            yield cluster


def _nodes_of(options: Options) -> ScenarioCluster:
    protocol: Literal["2", "3"] = "2" if options.raft_protocol == 2 else "3"
    cluster = ScenarioCluster(
        nodes=options.count,
        clients=options.clients,
        profile=cast(Profile, options.profile),
        scale=options.scale,
        raft=options.elects,
        raft_protocol=protocol if options.elects else None,
    )
    return with_short_names(cluster)


def _simulated(options: Options) -> tuple[Scenario, worker.MakePlayback]:
    options.check(SIMULATED_NODES_MAX)
    if options.config or options.fake_jobs:
        raise UsageError('config and fake_jobs require on="live"')
    check_description(setup := bare_scenario(_nodes_of(options)), "sim")
    return setup, partial(SkippingPlayback, options)


def _real(options: Options, directory: Path) -> tuple[Scenario, worker.MakePlayback]:
    options.check()
    configs = options.configs(directory)
    for config in configs:
        config.validate()
    setup = bare_scenario(_nodes_of(options))
    cluster = replace(
        setup.cluster,
        nodes=tuple(config.node_name for config in configs if config.server.enabled),
        clients=tuple(config.node_name for config in configs if not config.server.enabled) or 0,
        overrides=dict(QUICK_HEARTBEATS) if options.clients else {},
        start="empty",  # The fleet waits, since `config` may change what a ready cluster is.
    )
    return replace(setup, cluster=cluster), partial(ThreadPlayback, options, configs, directory)
