"""The log files of a served cluster, one for each node."""

import logging
from collections import defaultdict
from functools import partial
from pathlib import Path

import trio

from swimnomad.errors import error_text
from swimnomad.features.api.sim.agent import SimAgent
from swimnomad.live.cluster.control import node_log_path
from swimnomad.live.logs.log import Level, LogLine, encoded
from swimnomad.protocol.serf.events import MemberJoined
from swimnomad.tools.pacing import SLICE, time_budget

logger = logging.getLogger(__name__)

FLUSH_INTERVAL = 0.5


class LogFiles:
    """Writes lines in batches, so that no node needs a file descriptor for its log."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._lines: defaultdict[str, list[LogLine]] = defaultdict(list)
        self._has_failed = False

    def follow(self, agent: SimAgent) -> None:
        """Store the log of a process that has just started."""
        agent.log.add_sink(partial(self._add, agent.name))
        agent.log.write(Level.INFO, "agent", "Starting Nomad agent", simulated=agent.name)
        if agent.core:  # The core has reported this already. It shows whose log this is.
            agent.on_gossip(MemberJoined(agent.core.serf.local_member))

    async def keep_flushing(self) -> None:
        """Write new lines until cancelled."""
        while True:
            await self.flush()
            await trio.sleep(FLUSH_INTERVAL)

    async def flush(self) -> None:
        """Write the new lines. If the disk is full, they are lost and the cluster continues."""
        is_spent = time_budget(SLICE)
        for node in list(self._lines):
            self._write(node, self._lines.pop(node, []))
            if is_spent():
                await trio.lowlevel.checkpoint()
                is_spent = time_budget(SLICE)

    def _write(self, node: str, lines: list[LogLine]) -> None:
        try:
            with node_log_path(self._directory, node).open("ab") as file:
                file.writelines(encoded(line, as_json=False) for line in lines)
        except OSError as error:
            if not self._has_failed:
                logger.error("cannot write the logs of the nodes: %s", error_text(error))
            self._has_failed = True

    def _add(self, node: str, line: LogLine) -> None:
        self._lines[node].append(line)
