"""A cluster that a Python script drives.

Each call is parsed and validated as part of a scenario, executed by a `Driver`, and recorded in a
`Script`.
"""

from __future__ import annotations

import html
import operator
import os
import sys
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping, Sequence
from copy import copy
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal, NamedTuple, Self, Unpack, get_args

import msgspec
from msgspec.structs import replace

from swimnomad.base.inputs import check_outputs, files_read
from swimnomad.base.platforms import require_unix
from swimnomad.base.prose import plural
from swimnomad.base.suggestions import choices, did_you_mean
from swimnomad.errors import ConfigError, SwimnomadError, UsageError
from swimnomad.protocol.cluster_events import Life
from swimnomad.scenario.backends.sim.application import Application
from swimnomad.scenario.checker import EPSILON, POLL
from swimnomad.scenario.expect.failures import DetectedCheck
from swimnomad.scenario.files.role_names import with_role_names
from swimnomad.scenario.files.writing import to_yaml
from swimnomad.scenario.programs import without_programs
from swimnomad.scenario.results.terminal import check_lines
from swimnomad.scenario.runtime.app_failures import app_check
from swimnomad.scenario.runtime.kinds import STEP_TIMEOUT, Condition, Scenario, TimedStep
from swimnomad.scenario.runtime.result import CheckResult, Result
from swimnomad.scenario.spec.capabilities import ATTACHED, CAPABILITIES
from swimnomad.scenario.spec.units import DURATION_MAX, show_seconds
from swimnomad.scenario.steps.loops import all_steps
from swimnomad.tools.report.page import make_page
from swimnomad.tools.report.record import Ending, RunRecord
from swimnomad.tools.report.recorder import header_of
from swimnomad.tools.scripting.arguments import (
    CheckSpec,
    Duration,
    StepSpec,
    given,
    parse,
    python_name,
    reject_unknown,
    scalar_text,
    seconds_of,
    timed,
    validate,
)
from swimnomad.tools.scripting.driver import Driver, MemberView
from swimnomad.tools.scripting.events import EventKind, EventRecord
from swimnomad.tools.scripting.generated.options import ClusterOptions, cluster_section
from swimnomad.tools.scripting.generated.steps import StepMethods
from swimnomad.tools.scripting.playback import Playback
from swimnomad.tools.scripting.script import PLACES, Script, is_endless
from swimnomad.tools.scripting.sim_driver import SimDriver

if TYPE_CHECKING:
    import httpx


_KEYWORDS = (
    "nodes",
    "seed",
    "network",
    "skip_idle",
    "app",
    "members",
    *ClusterOptions.__annotations__,
)
MOMENT = 0.001
"""Seconds between a step and a check that follows it immediately."""
UNNAMED_APP = "__main__:app"
"""The `cluster.app` of a function that cannot be imported."""
FRAME_HEIGHT = 760
"""Height of the report in a notebook, in pixels."""


class ExpectationFailed(SwimnomadError, AssertionError):
    """A check failed, a condition did not hold in time, or a step failed after it had started.

    An exception in the `app` also raises this, with the original as its `__cause__`. The cluster
    can still be inspected, saved and continued.

    Attributes:
        check: What was expected and what was measured.
    """

    def __init__(self, check: CheckResult) -> None:
        super().__init__(check)
        self.check = check

    def __str__(self) -> str:
        return "\n".join(check_lines(self.check))


class StepResult(NamedTuple):
    """A step that was run.

    Attributes:
        id: The step's ID, for `heal` and `expect`.
        time: The value of `now` when it started.
        nodes: The nodes that it acted on; empty for a background step.
    """

    id: str
    time: float
    nodes: tuple[str, ...]


class Cluster(StepMethods[StepResult]):
    """A cluster of simulated nodes or of real agents. Use it in a `with` block.

    Every step of the scenario language is a method. Real agents run, and are observed, between the
    calls too. The other arguments are those of `Simulation`, but a new cluster has `start="ready"`
    unless it runs an `app`.

    Args:
        on: Where to start the nodes: `sim` (the default), `live`, `hosts` or `compose`.
        attach: Instead, a running cluster: `local`, or a Compose directory, file or project name.
            It keeps its own nodes and settings. `clients=0` leaves its Nomad clients alone.
        key_file: With `attach`, a file with the gossip key.
        datacenter: With `attach`, the Consul datacenter or Nomad region, if there are several.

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
        seed: int = 1,
        name: str = "cluster",
        network: Mapping[str, object] | str | os.PathLike[str] | None = None,
        skip_idle: bool = False,
        app: Callable[[str], Awaitable[object]] | str | None = None,
        members: Callable[[str], Iterable[object]] | str | None = None,
        **cluster: Unpack[ClusterOptions],
    ) -> None:
        reject_unknown("Cluster", cluster, ["on", "attach", *_KEYWORDS])
        backend = _backend_of(on, attach, has_attach_options=bool(key_file or datacenter))
        if skip_idle and backend != "sim":
            raise ConfigError("skip_idle: not supported on real agents")
        if attach is None and not app:
            cluster.setdefault("start", "ready")
        # As `--program` does, it names what the running nodes are.
        program = "" if attach is None else scalar_text(cluster.pop("program", None) or "")
        self._seed = operator.index(seed)
        functions = _function_keys("app-members", members) | _function_keys("app", app)
        section = given({"nodes": nodes, **functions, **cluster_section(cluster)})
        with files_read() as self._inputs:
            top = {"name": name, "cluster": section, "network": network, "skip-idle": skip_idle}
            setup = replace(parse(given(top)), exact_timing=True)
        if attach is None:
            setup = with_role_names(setup)
            validate(setup, backend)
        self._reported = self._app_reported = 0
        """Numbers of the playback's failures and application errors that have been raised."""
        if backend == "sim":
            main = None if isinstance(app, str) else app
            lister = None if isinstance(members, str) else members
            self._driver: Driver = SimDriver(setup, self._seed, main, lister)
        else:
            require_unix("a cluster of real agents")
            from swimnomad.clusters.places.place import AttachOptions
            from swimnomad.tools.scripting.real_driver import RealDriver
            from swimnomad.tools.scripting.worker import Start

            start = Start(setup, self._seed, backend)
            if attach is not None:
                target, keys = os.fspath(attach), Path(key_file) if key_file else None
                how = AttachOptions(
                    target, program, keys, allow_commands=True, datacenter=datacenter
                )
                start = replace(start, attach=how, keys=tuple(f"cluster.{key}" for key in section))
            self._driver = RealDriver(start)
        with self._driver.advancing():
            self._script.started(self._driver.read(Playback.now))

    @property
    def _script(self) -> Script:
        return self._driver.script

    @property
    def _app(self) -> Application | None:
        return self._driver.app

    @property
    def now(self) -> float:
        """Seconds since the first simulated node started, or since all real agents were up."""
        return round(self._driver.now, PLACES)

    @property
    def nodes(self) -> dict[str, Life]:
        """The true state of each node's process: `running`, `paused`, `killed` or `left`."""
        return self._driver.read(Playback.lives)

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
        self._raise_app_failure()
        start = self._updated_script().now
        limit = STEP_TIMEOUT if timeout is None else seconds_of("timeout", timeout)
        if isinstance(until, str) and until[:1].isalpha():
            until = CheckSpec(until.replace("_", "-"), {})
        if isinstance(until, CheckSpec):
            self._wait_for(self._condition(until, "until"), limit)
        elif callable(until):
            self._poll(until, limit)
        elif timeout is not None:
            raise TypeError("run() takes a timeout only if `until` is a condition or a function")
        elif until is not None:
            self._wait_until(seconds_of("until", until))
        else:
            self._wait_until(start + seconds_of("duration", duration))
        self._raise_failures()
        return round(self._script.now - start, PLACES)

    def expect(
        self,
        check: CheckSpec,
        *,
        within: Duration | Literal["bound"] | None = None,
        always: bool = False,
        of: str = "",
    ) -> CheckResult:
        """Assert that a check passes now, and add it to the result and the saved scenario.

        A check starts in the past, from the history of the member lists. If it needs more, as
        `leader` does with `within` once time has passed, a simulation is repeated, though not its
        `app`. Real agents are asked from now on, if that can still decide the check.

        Args:
            check: A check from `checks`.
            within: Instead, run until it passes, at most this long after the step `of`. `"bound"`
                is the convergence bound of the cluster's settings. Before the first step, the
                limit counts from now.
            always: Instead, require that it has always passed and continues to.
            of: The ID of the step at which the check starts. The default is the last step with
                `within`, and otherwise the start of the run.

        Raises:
            ExpectationFailed: If the check failed.
            UsageError: If it needs answers that real agents were not asked for in time.
        """
        if not isinstance(check, CheckSpec):
            raise TypeError(f"expected a check such as checks.converged(), got {check!r}")
        script = self._updated_script()
        if within is not None and not of and script.steps:
            of = script.steps[-1].id
        timing = given({"within": timed(within), "always": always, "of": of})
        (expectation,) = self._parse(
            "expect", {check.name: given(check.arguments), **timing}
        ).expect
        needs_step = isinstance(expectation.args, DetectedCheck)  # Validation says so below.
        if expectation.within is not None and not of and not always and not needs_step:
            # In a scenario, the limit would count from a step that is added later.
            limit = expectation.within
            if limit == "bound":
                limit = expectation.args.time_needed(script.setup.cluster, len(self.nodes))
            self._try_waiting(self._condition(check, "check"), limit)  # If not, the check fails.
            within, expectation = None, replace(expectation, within=None)
        # In a scenario, a check at the time of a step is evaluated before the step.
        end = self.now if script.has_waited or within else round(self.now + MOMENT, PLACES)
        if within is None and not always:
            expectation = replace(expectation, at=end)
        scenario = replace(script.scenario(), expect=(expectation,), duration=end)
        validate(scenario, self._driver.on, "expect[0]")
        kind = expectation.args
        if within is not None and (kind.KIND == "state" or kind.FOLLOWS_FAULTS):
            for step in all_steps(scenario.steps):
                if step.id == of and is_endless(step):
                    text = f"{step.word} recurs without end, and `within` counts from its end"
                    raise ConfigError(f"within: {text}; pass `times` to the step")
        with self._driver.advancing():
            result = self._driver.expect(expectation, end)
            script.add_check(expectation, self._driver.now)
        self._raise_app_failure()
        if not result.passed:
            self._reported = len(self._driver.read(Playback.failures))
            raise ExpectationFailed(result)
        self._raise_failures()
        return result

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

    def http(self, node: str, port: int | None = None, **options: Any) -> httpx.Client:  # noqa: ANN401
        """Return an HTTP client for a real agent, or for a simulated node that runs your code.

        The client is outside the cluster: it notices the faults of the node, but is on neither side
        of a partition. Time passes during its requests, which are not part of the saved scenario.

        Args:
            node: The host of its base URL.
            port: The port. The default is that of the agent's API, or your code's only one.
            options: Arguments of `httpx.Client`, such as `timeout`. With `verify`, it uses HTTPS.

        Raises:
            UsageError: If the node does not exist, or has no such default port.
        """
        node = self._node_named(node, [*self.nodes, *self._script.setup.cluster.client_places])
        client = self._driver.http(node, port, options, self._wait_until)
        self._driver.has_sent_requests = True
        return client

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
                self._finish_app()
        finally:
            self.close()
        if raised is None and self._driver.on != "sim":  # Time has passed since the last call.
            self._raise_failures()

    def _finish_app(self) -> None:
        """Raise the application's last failure, which may be a task that is never awaited."""
        __tracebackhide__ = True
        with self._driver.advancing():
            self._driver.call(Playback.wait_for_crashed_tasks)
            self._script.waited(self._driver.now)
        self._raise_app_failure()

    def members(self, node: str) -> list[MemberView]:
        """Return a node's member list, including the node itself, in order of first start.

        A real agent must be running. Only the APIs of swimnomad, Nomad and Consul show tags.

        Raises:
            UsageError: If the node does not exist or its process has ended.
        """
        return self._driver.members(self._node_named(node, self.nodes))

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
        return self._driver.logs()

    def result(self) -> Result:
        """Return the result so far, with the fields that `swimnomad run --json` writes."""
        return self._driver.result()

    def report(self, path: str | os.PathLike[str]) -> None:
        """Write the report, a single HTML file that works offline. A notebook shows it inline."""
        self._write(path, self._page())

    def scenario(self) -> str:
        """Return the calls so far as the text of a scenario file.

        It ends at the current time. In the simulator, the same seed gives the same events.
        """
        cluster = self._script.setup.cluster
        if UNNAMED_APP in (cluster.app, cluster.app_members):
            raise UsageError(
                "to be saved, the app and members must each be a top-level function "
                "of an imported module"
            )
        comment = f"Saved from Python. To replay: swimnomad run FILE --seed {self._seed}"
        on, scenario = self._driver.on, self._updated_script().finished()
        if scenario.attached:
            comment, scenario = f"{comment} --attach TARGET", without_programs(scenario)
        elif on != "sim":
            comment += f" --on {on}"
        comment += " --allow-commands" if cluster.runs_own_code else ""
        comment += "\nThe requests of `http` are missing." if self._driver.has_sent_requests else ""
        return to_yaml(scenario, comment)

    def save(self, path: str | os.PathLike[str]) -> None:
        """Write `scenario()` to a file."""
        self._write(path, self.scenario())

    def __repr__(self) -> str:
        nodes, steps = plural(len(self.nodes), "node"), plural(len(self._script.steps), "step")
        where = f"seed {self._seed}" if self._driver.on == "sim" else f"on {self._driver.on}"
        return f"<{type(self).__name__} of {nodes}, {where}: {steps} in {show_seconds(self.now)}>"

    def _repr_html_(self) -> str:
        # The frame isolates the report's styles and script from the notebook.
        style = f"width: 100%; height: {FRAME_HEIGHT}px; border: 0"
        page = html.escape(self._page())
        return f'<iframe title="Report" sandbox="allow-scripts" style="{style}" srcdoc="{page}"></iframe>'  # noqa: E501

    def _step(self, spec: StepSpec) -> StepResult:
        script = self._updated_script()
        steps = script.steps
        (step,) = self._parse("steps", spec).steps
        step = replace(step, id=step.id or f"step-{len(steps) + 1}")
        self._validate(step)
        before = copy(script)
        if isinstance(step.after, Condition):
            self._wait_for(step.after, step.timeout)
        elif step.at is not None or step.after:
            self._wait_until(script.now + step.after if step.after else step.at or 0.0)
        self._raise_failures()
        step, start = replace(step, at=None, after=None), self.now
        with self._driver.advancing():
            nodes = self._driver.do(step, before)
            script.add_step(step, self._driver.now)
        self._raise_failures()
        return StepResult(step.id, start, nodes or ())

    def _condition(self, check: CheckSpec, argument: str) -> Condition:
        try:
            (step,) = self._parse("steps", {"heal": {}, "after": check}).steps
            self._validate(step)
        except ConfigError as error:
            raise ConfigError(f"{argument}{str(error).removeprefix('after')}") from None
        assert isinstance(step.after, Condition)
        return step.after

    def _parse(self, section: str, entry: object) -> Scenario:
        product = self._script.setup.cluster.product  # Some defaults depend on it.
        part = parse({"cluster": {"product": product or None}, section: [entry]})
        return self._driver.resolved(part)

    def _validate(self, step: TimedStep) -> None:
        before = self._script.scenario()
        scenario = replace(before, steps=(*before.steps, step), expect=())
        validate(scenario, self._driver.on, f"steps[{len(before.steps)}]")

    def _wait_until(self, time: float) -> None:
        if not self._script.now - EPSILON <= time <= DURATION_MAX:
            now, wanted = show_seconds(self.now), show_seconds(time)
            raise ConfigError(f"expected a time between now ({now}) and one week, got {wanted}")
        with self._driver.advancing():
            self._driver.call(Playback.wait_until, time)
            self._script.waited(self._driver.now)
        self._raise_app_failure()

    def _wait_for(self, condition: Condition, timeout: float) -> None:
        failure = self._try_waiting(condition, timeout)
        self._raise_app_failure()
        if failure:
            expected = f"the condition holds within {show_seconds(timeout)}"
            raise ExpectationFailed(replace(failure, name=condition.word, expected=expected))

    def _try_waiting(self, condition: Condition, timeout: float) -> CheckResult | None:
        if timeout <= 0:
            raise ConfigError("timeout: must be greater than 0 s")
        with self._driver.advancing():
            failure = self._driver.call(Playback.wait_for, condition, timeout)
            self._script.waited(self._driver.now, None if failure else (condition, timeout))
        return failure

    def _poll(self, condition: Callable[[], object], timeout: float) -> None:
        limit = self._script.now + timeout
        while not (answer := condition()):
            if self._script.now >= limit - EPSILON:
                expected = f"a true value, within {show_seconds(timeout)}"
                measured = f"the function returned {answer!r}"
                raise ExpectationFailed(CheckResult("until", False, expected, measured))
            self._wait_until(min(self._script.now + POLL, limit))
        if isinstance(answer, CheckSpec):
            raise TypeError(f"call the check: until=checks.{python_name(answer.name)}()")

    def _updated_script(self) -> Script:
        """Return the script, with the time that has passed on real agents since the last call."""
        self._script.waited(self._driver.now)
        return self._script

    def _node_named(self, name: str, known: Collection[str]) -> str:
        node = name if name in known else self._driver.names().get(name, name)
        if node not in known:
            raise UsageError(f"unknown node {name!r}{did_you_mean(name, known)}")
        return node

    def _raise_app_failure(self) -> None:
        """Raise the application's first new exception, which explains any other failure."""
        __tracebackhide__ = True
        errors = self._driver.read(Playback.app_errors)
        new, self._app_reported = errors[self._app_reported :], len(errors)
        for failure, error in new:
            raise ExpectationFailed(app_check(failure, self._seed)) from error

    def _raise_failures(self) -> None:
        self._raise_app_failure()
        failures = self._driver.read(Playback.failures)
        new, self._reported = failures[self._reported :], len(failures)
        if new:
            raise ExpectationFailed(new[0])

    def _page(self) -> str:
        ending = Ending(self.now, msgspec.to_builtins(self.result()))
        header = header_of(self._script.setup, self._driver.on, self._seed)
        return make_page(RunRecord(header, tuple(self._driver.report_lines()), ending))

    def _write(self, path: str | os.PathLike[str], text: str) -> None:
        check_outputs(self._inputs, {"path": Path(path)})
        Path(path).write_text(text, encoding="utf-8", newline="\n")


class Simulation(Cluster):
    """A simulated cluster. The same calls with the same seed give the same events.

    It has the methods of `Cluster`, including one for every step of the scenario language. Time
    passes only in `run`, in `expect`, and in steps that wait, such as `leave`.

    Args:
        nodes: The number of nodes, or their names; the default is 5.
        seed: Random seed.
        name: Title of the report and of the saved scenario.
        network: The `network` section of a scenario file, or the name of a network file or of a
            built-in network.
        skip_idle: Whether to skip the time in which nothing can change.
        app: An async function that each node calls with its name, or `package.module:function`.
            In it, `join` gives a simulated member, and sockets, time and randomness are simulated.
        members: For an `app` with its own gossip protocol, a function that takes a node's name and
            returns the nodes that it lists as alive, or a dictionary with the status of each.
        cluster: The other keys of a scenario file's `cluster` section; see `ClusterOptions`.

    Raises:
        ConfigError: If an argument is invalid. So do the methods, which then change nothing.
    """

    def __init__(
        self,
        nodes: int | Sequence[str] | None = None,
        *,
        seed: int = 1,
        name: str = "simulation",
        network: Mapping[str, object] | str | os.PathLike[str] | None = None,
        skip_idle: bool = False,
        app: Callable[[str], Awaitable[object]] | str | None = None,
        members: Callable[[str], Iterable[object]] | str | None = None,
        **cluster: Unpack[ClusterOptions],
    ) -> None:
        reject_unknown("Simulation", cluster, _KEYWORDS)
        cluster.setdefault("start", "empty")
        super().__init__(
            nodes,
            seed=seed,
            name=name,
            network=network,
            skip_idle=skip_idle,
            app=app,
            members=members,
            **cluster,
        )


def _backend_of(on: str | None, attach: object, *, has_attach_options: bool) -> str:
    if attach is not None:
        if on is not None:
            raise ConfigError("attach: cannot be combined with `on`")
        return ATTACHED
    if has_attach_options:
        raise ConfigError("key_file and datacenter require `attach`")
    known = [name for name, backend in CAPABILITIES.items() if backend.runs_protocol]
    if on is not None and on not in known:
        raise ConfigError(f"on: expected one of {choices(on, known)}, got {on!r}")
    return on or "sim"


def _function_keys(key: str, app: object) -> dict[str, object]:
    """Return the keys with which a scenario file names a function of the application."""
    if app is None or isinstance(app, str):
        return {key: app}
    module, name = sys.modules.get(getattr(app, "__module__", "")), getattr(app, "__name__", "")
    spec = getattr(module, "__spec__", None)
    if spec is None or not spec.has_location or getattr(module, name, None) is not app:
        return {key: UNNAMED_APP}
    depth = len(spec.parent.split(".")) if spec.parent else 0
    return {key: f"{spec.name}:{name}", "app-dir": Path(spec.origin).parents[depth]}
