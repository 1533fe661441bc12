"""Runs an agent as a process, handling the banner, signals and exit status."""

import gc
import logging
import signal
import sys
from collections.abc import AsyncIterator, Callable

import trio

from swimnomad.base.file_limit import lift_file_limit
from swimnomad.errors import OperationError, SwimnomadError, UsageError, UserCodeError
from swimnomad.live.agent.agent import LiveAgent, open_agent
from swimnomad.live.agent.console import Console
from swimnomad.live.logs.log import AgentLog, Level, level_of
from swimnomad.live.logs.log_file import log_file_of
from swimnomad.live.logs.log_output import writing_to
from swimnomad.live.logs.logging_bridge import LoggingBridge
from swimnomad.live.logs.syslog import syslog_of
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.schema import idle_keys

GC_THRESHOLDS = (20_000, 5, 2_500)
"""GC thresholds: young collections scan at most 120,000 objects; full ones are very rare."""
SWITCH_INTERVAL = 0.001
"""The GIL switch interval in seconds; the event loop waits this long after each system call."""

GO_NAMES = {
    signal.SIGINT: "interrupt",
    signal.SIGTERM: "terminated",
    signal.SIGHUP: "hangup",
}


def run_agent(config: AgentConfig, reload: Callable[[], AgentConfig] | None = None) -> int:
    """Run one agent until it is stopped, with the same console output as Nomad.

    Args:
        config: The merged and validated configuration.
        reload: Rereads the configuration on SIGHUP; see `LiveAgent.reload` for what is applied.

    Returns:
        The exit status: 0 after a graceful leave, otherwise 1 (a signal without a leave, a leave
        that timed out or was interrupted by a second signal, or a failed start or join).
    """
    # A full garbage collection can pause a large agent long enough to be suspected.
    gc.set_threshold(*GC_THRESHOLDS)
    gc.freeze()  # Modules never become garbage.
    sys.setswitchinterval(SWITCH_INTERVAL)
    lift_file_limit()
    console = Console(sys.stdout, sys.stderr, as_json=config.log_json)
    program = _Program(config, console, reload)
    return trio.run(program.run)


class _Program:
    """The lifecycle of an agent process."""

    def __init__(
        self, config: AgentConfig, console: Console, reload: Callable[[], AgentConfig] | None
    ) -> None:
        self._config = config
        self._console = console
        self._reload = reload
        self._log = AgentLog(level_of(config.log_level), console.log)
        self._status = 1
        self._agent: LiveAgent | None = None
        self._leaving = False

    async def run(self) -> int:
        """Run until the agent stops and return the exit status."""
        bridge = LoggingBridge(self._log)
        logging.getLogger("swimnomad").addHandler(bridge)
        logging.getLogger("swimnomad").setLevel(logging.DEBUG)
        targets = [each for each in (log_file_of(self._config), syslog_of(self._config)) if each]
        try:
            # Leave SIGPIPE ignored (Python's default): every broken socket raises it.
            # During a graceful leave, Nomad would take it for a second signal.
            with writing_to(targets, self._log), trio.open_signal_receiver(*GO_NAMES) as signals:
                async with trio.open_nursery() as nursery:
                    nursery.start_soon(self._console.out.serve)
                    nursery.start_soon(self._handle_signals, signals, nursery)
                    await self._live()
                    nursery.cancel_scope.cancel()
        finally:
            logging.getLogger("swimnomad").removeHandler(bridge)
        self._console.release()
        self._console.out.close()
        return self._status

    async def _live(self) -> None:
        self._console.announce_start(self._config)
        if idle := ", ".join(idle_keys(self._config.foreign)):
            text = "ignoring configuration keys that have no effect in swimnomad"
            self._log.write(Level.WARN, "agent", text, keys=idle)
        try:
            async with open_agent(self._config, self._log) as agent:
                self._agent = agent
                self._console.announce_started(agent.config, agent.http)
                await agent.stop.wait()
                if agent.stop.leave:
                    self._leaving = True
                    if not await agent.leave(agent.config.server.graceful_timeout):
                        return
                # Set last: a second signal may cancel the leave before it starts.
                self._status = agent.stop.status
        except OperationError as error:
            self._console.complain(str(error))
        except UsageError as error:
            self._console.complain(f"Error starting agent: {error}")
        except UserCodeError as error:
            self._console.complain(error.as_last_words())

    async def _handle_signals(self, signals: AsyncIterator[int], everything: trio.Nursery) -> None:
        async for number in signals:
            name = GO_NAMES[signal.Signals(number)]
            self._console.say(f"Caught signal: {name}")
            if self._leaving or self._agent is None:
                self._status = 1
                everything.cancel_scope.cancel()
            elif number == signal.SIGHUP:
                everything.start_soon(self._reread)
            elif self._leaves_on(number):
                self._console.say("Gracefully shutting down agent...")
                self._leaving = True
                self._agent.stop.request(leave=True, status=0)
            else:
                self._agent.stop.request(leave=False, status=1)

    def _leaves_on(self, number: int) -> bool:
        if number == signal.SIGINT:
            return self._config.leave_on_interrupt
        return self._config.leave_on_terminate

    async def _reread(self) -> None:
        self._console.say("Reloading configuration...")
        if self._reload is None or self._agent is None:
            return
        try:
            # Read in a thread, in case the file system hangs.
            config = await trio.to_thread.run_sync(self._reload, abandon_on_cancel=True)
            self._agent.reload(config)
            self._config = config
        except SwimnomadError as error:
            self._log.write(Level.ERROR, "agent", "failed to reload the configuration", error=error)
