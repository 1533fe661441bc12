"""`Cluster`, the class that a Python script uses.

`opening.py` chooses its driver, and a `Session` executes the calls that advance the run.

The calls are recorded as a scenario, and their arguments pass through the loader of files.
"""

import html
import operator
import os
import random
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any, Literal, Self, Unpack, get_args

lazy import httpx

from swimnomad.base.inputs import files_read
from swimnomad.base.output_kinds import RUN_PAGE, SCENARIO, OutputKind
from swimnomad.base.outputs import Output, check_outputs, has_content, write_output
from swimnomad.base.prose import plural
from swimnomad.base.suggestions import choices
from swimnomad.errors import ConfigError, UsageError
from swimnomad.protocol.cluster_events import Life
from swimnomad.protocol.cluster_views import OutsideMember
from swimnomad.scenario.facts.events import CheckResult
from swimnomad.scenario.files.masking import shareable_yaml
from swimnomad.scenario.files.programs import permission_option
from swimnomad.scenario.results.result import Result, flat_fields
from swimnomad.scenario.spec.capabilities import DEFAULT, capabilities
from swimnomad.scenario.spec.python_values import Duration, scalar_text, seconds_of
from swimnomad.scenario.spec.units import show_seconds
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import STEP_TIMEOUT
from swimnomad.scripting.arguments import (
    CheckSpec,
    StepOptions,
    StepResult,
    StepSpec,
    given,
    reject_unknown,
)
from swimnomad.scripting.attached import detached
from swimnomad.scripting.driver import Driver, MemberView
from swimnomad.scripting.events import EventKind, EventRecord
from swimnomad.scripting.generated.options import ClusterOptions, cluster_section
from swimnomad.scripting.generated.steps import StepMethods
from swimnomad.scripting.opening import (
    UNNAMED_APP,
    attach_to_cluster,
    backend_of,
    function_keys,
    parse_setup,
    serve_cluster,
    start_cluster,
)
from swimnomad.scripting.playback import NodeInfo, Playback
from swimnomad.scripting.script import PLACES, Script
from swimnomad.scripting.session import ExpectationFailed, Session
from swimnomad.tools.report.page import make_page
from swimnomad.tools.report.record import Ending, RunRecord
from swimnomad.tools.report.recorder import header_of
lazy from swimnomad.features.apps.keys import AppKeys
lazy from swimnomad.features.apps.processes.application import Application
lazy from swimnomad.scripting.placed_client import PlacedTransport

KEYWORDS = (
    "nodes",
    "seed",
    "network",
    "skip_idle",
    "app",
    "members",
    "figures",
    *ClusterOptions.__annotations__,
)
_ATTACH_KEYWORDS = ("key_file", "datacenter", "keep_faults", "allow_remote_engine")
_PORT_KEYWORDS = ("listen", "join")
FRAME_HEIGHT = 760
"""Height of the report in a notebook, in pixels."""


class Cluster(StepMethods[StepResult]):
    """A cluster of simulated nodes or of real agents. Use it in a `with` block.

    Every step of the scenario language is a method. In the simulator, time passes only in `run`, in
    `expect`, and in steps that wait, such as `leave`. The same calls with the same seed then give
    the same events. Real agents run, and are observed, between the calls too.

    A new cluster has `start="ready"`, unless it runs an `app`.

    Args:
        nodes: The number of nodes, or their names; the default is 5.
        on: Where to start the nodes: `sim` (the default), `live`, `hosts` or `compose`.
        attach: Instead, a running cluster: `local`, or a Compose directory, file or project name.
            It keeps its own nodes and settings. `clients=0` leaves its Nomad clients alone.
        key_file: With `attach`, a file with the gossip key.
        datacenter: With `attach`, the Consul datacenter or Nomad region, if there are several.
        keep_faults: With `attach`, whether to leave the faults in place at the end.
        allow_remote_engine: With `attach`, whether the Docker engine may be on another machine.
        listen: On `sim`, the first of the loopback addresses at which the nodes open real ports, so
            that programs can join them on port 4648. They then run in real time.
        join: With `listen`, the real members to join, as `IP` or `IP:PORT`.
        seed: Random seed.
        name: Title of the report and of the saved scenario.
        network: The `network` section of a scenario file, or the name of a network file or of a
            built-in network.
        skip_idle: Whether to skip the time in which nothing can change.
        app: An async function that each node calls with its name, or `package.module:function`.
            In it, `join` gives a simulated member, and sockets, time and randomness are simulated.
        members: For an `app` with its own gossip protocol, a function that takes a node's name and
            returns the nodes that it lists as alive, or a dictionary with the status of each.
        figures: Your own figures, which `result` then has.
        cluster: The other keys of a scenario file's `cluster` section; see `ClusterOptions`.

    Raises:
        ConfigError: If an argument is invalid, or the backend cannot do what it asks for. So do
            the methods, which then change nothing.
        SwimnomadError: If the cluster cannot be started, or is missing, in use or has faults.
    """

    def __init__(
        self,
        nodes: int | Sequence[str] | None = None,
        *,
        on: str | None = None,
        attach: str | os.PathLike[str] | None = None,
        key_file: str | os.PathLike[str] | None = None,
        datacenter: str = "",
        keep_faults: bool = False,
        allow_remote_engine: bool = False,
        listen: str | None = None,
        join: str | Sequence[str] = (),
        seed: int = 1,
        name: str = "cluster",
        network: Mapping[str, object] | str | os.PathLike[str] | None = None,
        skip_idle: bool = False,
        app: Callable[[str], Awaitable[object]] | str | None = None,
        members: Callable[[str], Iterable[object]] | str | None = None,
        figures: Iterable[Callable[..., float | None]] = (),
        **cluster: Unpack[ClusterOptions],
    ) -> None:
        reject_unknown(
            "Cluster", cluster, ["on", "attach", *_ATTACH_KEYWORDS, *_PORT_KEYWORDS, *KEYWORDS]
        )
        has_attach_options = any((key_file, datacenter, keep_faults, allow_remote_engine))
        backend = backend_of(on, attach, has_attach_options=has_attach_options)
        if listen is None and join:
            raise ConfigError('join requires `listen`, such as listen="127.0.0.1"')
        if listen is not None and not capabilities(backend).is_simulated:
            raise ConfigError("listen: requires simulated nodes; real agents always have ports")
        if skip_idle and (listen or not capabilities(backend).skips_idle):
            raise ConfigError("skip_idle: not supported on real agents")
        if attach is None and not app:
            cluster.setdefault("start", "ready")
        # As `--program` does, it names what the running nodes are.
        program = "" if attach is None else scalar_text(cluster.pop("program", None) or "")
        port_tags = {} if listen is None else cluster.pop("tags", {}) or {}
        seed = operator.index(seed)
        functions = function_keys("app-members", members) | function_keys("app", app)
        section = given({"nodes": nodes, **functions, **cluster_section(cluster)})
        with files_read() as inputs:
            top: dict[str, object] = {"name": name, "network": network, "skip-idle": skip_idle}
            top["figures"] = list(figures) or None
            setup = parse_setup(top, section, backend)
        if listen is not None:
            driver = serve_cluster(setup, seed, listen, join, port_tags)
        elif attach is None:
            driver = start_cluster(setup, seed, backend, app, members)
        else:
            driver = attach_to_cluster(
                setup,
                seed,
                attach,
                given_keys=section,
                program=program,
                key_file=key_file,
                datacenter=datacenter,
                keep_faults=keep_faults,
                allow_remote_engine=allow_remote_engine,
            )
        self._open(driver, seed, inputs)

    def _open(self, driver: Driver, seed: int, inputs: Iterable[Path] = ()) -> None:
        """Start the session. No output may overwrite the `inputs`."""
        self._driver, self._seed, self._inputs = driver, seed, inputs
        self._session = Session(driver, seed)

    @property
    def _script(self) -> Script:
        return self._driver.script

    @property
    def _app(self) -> Application | None:
        return self._driver.app

    @property
    def now(self) -> float:
        """Seconds since the first simulated node started, or since all real agents were up."""
        return self._session.now

    @property
    def nodes(self) -> dict[str, Life]:
        """The true state of each node's process: `running`, `paused`, `killed` or `left`."""
        return self._driver.read(Playback.lives)

    @property
    def leader(self) -> str:
        """The name of the leader, of the first region that has one. Empty if there is none."""
        return next((roles.leader for roles in self._driver.roles().values()), "")

    def node(self, name: str) -> NodeInfo:
        """Return a node's names, address and state.

        Like every method, it also takes `s3` for `node-3`, `leader`, `leader eu` and `follower`.

        Raises:
            UsageError: If there is no such node.
        """
        name = self._driver.node_named(name)
        return self._driver.read(Playback.nodes)[name]

    def run(
        self,
        duration: Duration | None = None,
        *,
        until: CheckSpec | Callable[[], object] | Duration | None = None,
        timeout: Duration | None = None,
    ) -> float:
        """Let time pass, and return the seconds that passed.

        Args:
            duration: How long to run.
            until: Instead of a duration, a condition from `checks` or its name, a function that is
                called every 100 ms until it returns true, or a time.
            timeout: Maximum wait for a condition or function; the default is 5 minutes.

        Raises:
            ExpectationFailed: If the wait timed out, or a background step or a check with
                `always` failed in the meantime, or the application did.
        """
        if (duration is None) == (until is None):
            raise TypeError("run() needs either a duration or `until`")
        if isinstance(until, str) and until[:1].isalpha():
            until = CheckSpec(until.replace("_", "-"), {})
        if timeout is not None and not (callable(until) or isinstance(until, CheckSpec)):
            raise TypeError("run() takes a timeout only if `until` is a condition or a function")
        limit = STEP_TIMEOUT if timeout is None else seconds_of("timeout", timeout)
        with self._driver.lock:
            self._session.raise_app_failure()
            start = self._session.updated_script().now
            if until is None:
                self._session.wait_until(start + seconds_of("duration", duration))
            elif isinstance(until, CheckSpec):
                self._session.wait_for(self._session.condition(until, "until"), limit)
            elif not callable(until):
                self._session.wait_until(seconds_of("until", until))
        if callable(until):
            self._session.poll(until, limit)
        with self._driver.lock:
            self._session.raise_failures()
            return round(self._script.now - start, PLACES)

    def expect(
        self,
        check: CheckSpec,
        *,
        within: Duration | Literal["bound"] | None = None,
        always: bool = False,
        tolerate: Duration | None = None,
        of: str | StepResult = "",
    ) -> CheckResult:
        """Assert that a check passes now, and add it to the result and the saved scenario.

        A check starts in the past, from the history of the run. If it needs more, as `load` may, a
        simulation is repeated, though not its `app`.

        Args:
            check: A check from `checks`, or a call of your own.
            within: Instead, run until it passes, at most this long after the step `of`. `"bound"`
                is the convergence bound of the cluster's settings. Before the first step, the
                limit counts from now.
            always: Instead, require that it has always passed and continues to.
            tolerate: With `always`, for how long at a time the state may be wrong.
            of: The step at which the check starts, or its ID. The default is the last step with
                `within`, and otherwise the start of the run.

        Raises:
            ExpectationFailed: If the check failed.
            UsageError: If it needs answers that real agents were not asked for in time.
        """
        if not isinstance(check, CheckSpec):
            raise TypeError(f"expected a check such as checks.converged(), got {check!r}")
        step = of.id if isinstance(of, StepResult) else of
        with self._driver.lock:
            return self._session.expect(check, within, always=always, of=step, tolerate=tolerate)

    def do(self, step: StepSpec, **options: Unpack[StepOptions]) -> StepResult:
        """Run a step of your own, such as `slow_members(count=4)`, or one from `steps`."""
        if not isinstance(step, StepSpec):
            raise TypeError(f"expected a call of a step such as steps.heal(), got {step!r}")
        return self._step(step.with_options(options))

    def always(self, condition: Callable[[], object]) -> None:
        """Assert a condition on the application's objects, now and whenever its tasks have run.

        It fails if it raises an exception, or returns a false value other than None. It is not
        part of the saved scenario.

        Raises:
            AssertionError: If it fails now. Later, the call that advances the time raises.
        """
        if self._app is None:
            raise UsageError("always() requires an app; for the cluster, use expect(always=True)")

        def check() -> None:
            if isinstance(answer := condition(), Awaitable):
                raise TypeError("always() expects a plain function, not an async one")
            if answer is not None and not answer:
                name = getattr(condition, "__name__", "condition")
                raise AssertionError(f"always({name}) returned {answer!r}")

        check()
        self._app.conditions.append(check)

    def http(
        self,
        node: str,
        port: int | None = None,
        *,
        origin: str | None = None,
        **options: Any,  # noqa: ANN401
    ) -> httpx.Client:
        """Return an HTTP client for the API of a real or simulated agent, or for your own code.

        Time passes during its requests, which are not part of the saved scenario.

        Args:
            node: The host of its base URL.
            port: The port. The default is that of the agent's API, or your code's only one.
            origin: The node, zone or region that the requests come from. They then meet the
                partitions, loss and latency of TCP on that path. By default, the client is outside
                the cluster: it notices the faults of the node, but none of its links.
            options: Arguments of `httpx.Client`, such as `timeout`. With `verify`, it uses HTTPS.

        Raises:
            UsageError: If the node or origin does not exist, or the node has no such default port.
        """
        driver, session = self._driver, self._session
        node, place = driver.node_named(node), origin and driver.place_named(origin)
        with driver.lock:
            url, transport = driver.connect(node, port, options, session.wait_until)
        if place:
            rng = random.Random(f"{self._seed}/{place}/{node}/{self.now}")
            path_to = partial(driver.path, place)
            transport = PlacedTransport(transport, path_to, lambda: session.now, session.sleep, rng)
        driver.has_sent_requests = True
        return driver.client(url, transport, **options)

    def close(self) -> None:
        """Stop what was started, or undo the faults of an attached cluster and verify that.

        Leaving a `with` block does this too, as does garbage collection. The result, the events
        and the report remain available.

        Raises:
            ExpectationFailed: If an attached cluster is not as it was before.
        """
        if damage := self._driver.close():
            raise ExpectationFailed(damage)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, raised: type[BaseException] | None, *_: object) -> None:
        __tracebackhide__ = True
        try:
            if raised is None and self._app is not None and not self._app.is_closed:
                self._session.finish_app()
        finally:
            self.close()
        if raised is None and self._driver.is_real_time:  # Time has passed since the last call.
            self._session.raise_failures()

    def members(self, node: str) -> list[MemberView]:
        """Return a node's member list, including the node itself, in order of first start.

        A real agent must be running. Only the APIs of swimnomad, Nomad and Consul show tags.

        Raises:
            UsageError: If the node does not exist or its process has ended.
        """
        if (name := self._driver.node_named(node)) not in self.nodes:
            raise UsageError(f"{name} is a Nomad client or a tool, and has no member list")
        return self._driver.members(name)

    def outside_members(self) -> dict[str, OutsideMember]:
        """Return the real programs that have joined the simulated nodes, by member name."""
        return {member.name: member for member in self._driver.read(Playback.outside_members)}

    def events(self, *kinds: EventKind) -> list[EventRecord]:
        """Return the events so far in chronological order, or only those of some kinds.

        `pandas.DataFrame` accepts the list.
        """
        known = get_args(EventKind)
        for kind in kinds:
            if kind not in known:
                expected = choices(str(kind), known)
                raise UsageError(f"unknown kind {kind!r}; expected one of {expected}")
        events = self._driver.read(Playback.events)
        return [event for event in events if event["kind"] in kinds] if kinds else events

    def logs(self) -> dict[str, str]:
        """Return each node's log, with its application's. Simulated nodes use Serf's wording."""
        with self._driver.lock:
            return self._driver.logs()

    def result(self) -> Result:
        """Return the result so far, with the fields that `swimnomad run --json` writes."""
        return self._driver.result()

    def report(self, path: str | os.PathLike[str]) -> None:
        """Write the report, a single HTML file that works offline. A notebook shows it inline."""
        self._write(Path(path), RUN_PAGE, self._page())

    def scenario(self) -> str:
        """Return the calls so far as the text of a scenario file.

        It ends at the current time. In the simulator, the same seed gives the same events. Gossip
        keys and the secrets of programs are replaced.
        """
        return shareable_yaml(*self._commented_scenario())

    def _commented_scenario(self) -> tuple[Scenario, str]:
        keys = self._script.setup.cluster.of(AppKeys)
        if UNNAMED_APP in (keys.app, keys.app_members):
            raise UsageError(
                "to be saved, the app and members must each be a top-level function "
                "of an imported module"
            )
        comment = f"Saved from Python. To replay: swimnomad run FILE --seed {self._seed}"
        with self._driver.lock:
            on, scenario = self._driver.on, self._session.updated_script().finished()
        if scenario.attached:
            comment, scenario = f"{comment} --attach TARGET", detached(scenario)
        elif scenario.has_outside:
            comment += " --attach local, after `swimnomad cluster up --on sim`"
        elif on != DEFAULT:
            comment += f" --on {on}"
        comment += permission_option(scenario)
        comment += "\nThe requests of `http` are missing." if self._driver.has_sent_requests else ""
        return scenario, comment

    def save(self, path: str | os.PathLike[str]) -> None:
        """Write `scenario()` to a file.

        Raises:
            UsageError: If the file exists with other content, because it may have been edited.
        """
        self._write(Path(path), SCENARIO, self.scenario())

    def __repr__(self) -> str:
        nodes, steps = plural(len(self.nodes), "node"), plural(len(self._script.actions), "step")
        where = (
            f"seed {self._seed}"
            if capabilities(self._driver.on).is_exact_simulator
            else f"on {self._driver.on}"
        )
        return f"<{type(self).__name__} of {nodes}, {where}: {steps} in {show_seconds(self.now)}>"

    def _repr_html_(self) -> str:
        # The frame isolates the report's styles and script from the notebook.
        style = f"width: 100%; height: {FRAME_HEIGHT}px; border: 0"
        page = html.escape(self._page())
        return f'<iframe title="Report" sandbox="allow-scripts" style="{style}" srcdoc="{page}"></iframe>'  # noqa: E501

    def _step(self, spec: StepSpec) -> StepResult:
        with self._driver.lock:
            return self._session.step(spec)

    def _page(self) -> str:
        ending = Ending(self.now, flat_fields(self.result()))
        header = header_of(self._script.setup, self._driver.on, self._seed)
        return make_page(RunRecord(header, tuple(self._driver.report_lines()), ending))

    def _write(self, path: Path, kind: OutputKind, text: str) -> None:
        if not has_content(path, text.encode()):
            check_outputs(self._inputs, [Output("path", path, kind)])
            write_output(path, kind, text)
