"""The child process that runs a script's real-time cluster, with a socket as its standard input.

Unlike a thread, this process observes the agents even while the script holds the GIL, can be the
sandbox of `hosts`, and still cleans up if the script is killed. Only the fixture uses a thread,
because its nodes are in the test's own process.
"""

import inspect
import os
import signal
import socket  # noqa: TID251 - the connection to the script
from collections.abc import Callable
from contextlib import AsyncExitStack, ExitStack, suppress
from dataclasses import dataclass, field
from multiprocessing.connection import Connection, Pipe
from threading import Thread
from typing import Any

import httpx
import outcome
import trio  # noqa: TID251 - real agents run in real time
from msgspec.structs import replace

from swimnomad.base.values import Value
from swimnomad.clusters.places.place import AttachOptions
from swimnomad.errors import OperationError, SwimnomadError
from swimnomad.live.runtime.lifeline import connect_to_parent, start_child
from swimnomad.live.runtime.nurseries import plain_nursery
from swimnomad.scenario.backends.agents.backend import MakeBackend
from swimnomad.scenario.facts.events import CheckResult
from swimnomad.scenario.launching.agents import real_agents
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.results.result import Result
from swimnomad.scenario.run import with_context
from swimnomad.scenario.running.reporting import preview, result_so_far
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scripting.attached import fitted_setup
from swimnomad.scripting.playback import Playback
from swimnomad.scripting.real_playback import RealPlayback, RealTimePlayback
from swimnomad.sim.collector import collect_in_short_pauses
from swimnomad.tools.served.gossip.options import PortOptions
lazy from swimnomad.scenario.backends.attach import describe
lazy from swimnomad.scripting.served_playback import ServedPlayback

RESULT_TIME = 10.0
"""Seconds to wait for the agents' last figures, before the clean-up."""
QUERIES = (
    Playback.now,
    Playback.lives,
    Playback.nodes,
    Playback.roles,
    Playback.outside_members,
    Playback.failures,
    Playback.app_errors,
    Playback.lines,
    Playback.events,
)
"""What a script can still ask after this process has ended."""
Request = tuple[Callable[..., Any], tuple[object, ...], dict[str, object]]
"""A method of `RealTimePlayback` with its arguments. None in its place ends the run."""


class Start(Value, frozen=True):
    """The first message. The reply is the scenario, as fitted to the cluster."""

    setup: Scenario
    seed: int
    on: str
    attach: AttachOptions | None = None
    keys: tuple[str, ...] = ()
    """The dotted keys that the script has set, such as `cluster.profile`."""
    agents: MakeBackend | None = None
    """On `hosts`, the backend that the script's process has prepared."""
    ports: PortOptions | None = None
    """On `sim`, the real ports."""


@dataclass
class Ended:
    """The last message, sent after the clean-up."""

    answers: dict[Callable[..., Any], Any] = field(default_factory=dict)
    result: Result | None = None
    error: SwimnomadError | None = None
    """What has ended the run early."""
    damage: CheckResult | None = None
    """The failed check, if an attached cluster was not left as it was."""


type MakePlayback = Callable[[Start], RealTimePlayback]
type Launch = Callable[[], tuple[Callable[[], object], Connection]]
"""Starts a worker. It returns a function that waits for the worker's end, and the connection."""


def in_process(command: list[str]) -> tuple[Callable[[], object], Connection]:
    """Start the worker as a child process, with a command that runs this module."""
    process, connection = start_child(command)
    return process.wait, connection


def in_thread(make_playback: MakePlayback) -> tuple[Callable[[], object], Connection]:
    """Start the worker as a thread, for a playback whose nodes all live in this process."""
    connection, own_end = Pipe()
    thread = Thread(target=_serve, args=(own_end, make_playback), name="swimnomad", daemon=True)
    thread.start()
    return thread.join, connection


def main() -> None:
    """Serve one script."""
    script = connect_to_parent()
    _disconnect_on_signals(script)
    _serve(script)


def _serve(script: Connection, make_playback: MakePlayback | None = None) -> None:
    with script, suppress(EOFError, ConnectionError):
        ended = Ended()
        try:
            _run(script.recv(), script, ended, make_playback)
        except SwimnomadError as error:
            ended.error = error
        script.send(ended)


def _disconnect_on_signals(script: Connection) -> None:
    """Treat SIGTERM and SIGHUP like the end of the script, so that they cause a clean-up."""

    def stop_reading(*_: object) -> None:
        with suppress(OSError), socket.socket(fileno=os.dup(script.fileno())) as connection:
            connection.shutdown(socket.SHUT_RD)

    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, stop_reading)


def _run(
    start: Start, script: Connection, ended: Ended, make_playback: MakePlayback | None
) -> None:
    setup, options = start.setup, RunOptions(on=start.on, logs_waits=False)
    with ExitStack() as stack:
        if start.attach is not None:
            running = stack.enter_context(describe.attach(start.attach, "run"))
            setup = fitted_setup(setup, describe.describe(running), start.keys)
            options = replace(options, running=running)
        playback: RealTimePlayback
        if make_playback is not None:
            playback = make_playback(start)
        elif start.ports is not None:
            collect_in_short_pauses()
            playback = ServedPlayback(setup, start.seed, start.ports)
        else:
            agents = start.agents or stack.enter_context(real_agents(setup, options))
            playback = RealPlayback(setup, start.seed, options, agents)
        try:
            trio.run(_play, playback, script, ended)
        finally:
            if ended.result is not None:
                # `with_context` adds a check only if the clean-up has left a difference.
                known = len(ended.result.checks)
                ended.result = with_context(ended.result, setup, options)
                ended.damage = next(iter(ended.result.checks[known:]), None)


async def _play(playback: RealTimePlayback, script: Connection, ended: Ended) -> None:
    sender, requests = trio.open_memory_channel[Request](1)

    async def receive(scope: trio.CancelScope) -> None:
        with suppress(EOFError, ConnectionError):
            await trio.lowlevel.wait_readable(script)
            while request := script.recv():
                await sender.send(request)
                await trio.lowlevel.wait_readable(script)
        scope.cancel()

    # The clean-up is outside the scope that the end of the script cancels.
    async with playback.built(), AsyncExitStack() as cleanup, plain_nursery() as nursery:
        nursery.start_soon(receive, nursery.cancel_scope)
        await playback.open()
        cleanup.push_async_callback(playback.close_http)
        cleanup.push_async_callback(_keep_answers, playback, ended)
        script.send(outcome.Value(playback.scenario))
        async for request in requests:
            script.send(await _answer(playback, request))


async def _keep_answers(playback: RealTimePlayback, ended: Ended) -> None:
    """Store what the script can still ask for when the agents are gone."""
    ended.result = result_so_far(playback.run)  # In case the agents do not reply.
    with trio.move_on_after(RESULT_TIME), suppress(OperationError):
        ended.result = await playback.complete(preview(playback.run))
    ended.answers = {query: query(playback) for query in QUERIES}
    playback.run.loop.raise_error()


async def _answer(playback: RealTimePlayback, request: Request) -> outcome.Outcome[object]:
    method, args, kwargs = request
    try:
        answer = getattr(playback, method.__name__)(*args, **kwargs)  # It may be overridden.
        if inspect.iscoroutine(answer):
            uses_run = hasattr(Playback, method.__name__)
            answer = await (playback.complete(answer) if uses_run else answer)
        return outcome.Value(answer)
    except (SwimnomadError, httpx.HTTPError) as error:
        return outcome.Error(error)


if __name__ == "__main__":
    # Import under the real module name: the script cannot unpickle objects from `__main__`.
    from swimnomad.scripting.worker import main as serve

    serve()
