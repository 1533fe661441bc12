"""The journal of a live agent, in the same replayable format as a simulated run's.

Each step is flushed to the kernel before its effects are executed, so everything an agent has sent
is in its journal even if it is killed. There is no fsync, so a power failure can lose the tail.

The journal of a crash must survive the restart, so an earlier journal is renamed.

A full disk must not stop the agent: the journal ends and an error is logged.
"""

import os
from collections.abc import Callable
from pathlib import Path

import trio

from swimnomad.base.names import Address
from swimnomad.base.output_kinds import AGENT_JOURNAL
from swimnomad.base.outputs import set_aside
from swimnomad.errors import UsageError, error_text
from swimnomad.journal.recipe import recipe_of
from swimnomad.journal.writer import Journal
from swimnomad.live.logs.log import AgentLog, Level
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.protocol.swim.effects import Core, Effect

SEED_BYTES = 16
ENCRYPTED_JOURNAL = (
    "gossip.journal: cannot be combined with gossip encryption, because a journal does not contain"
    " the keys needed to replay it; disable one of the two"
)


def fresh_seed() -> str:
    """Return an unpredictable random seed, which makes a core's journal replayable."""
    return os.urandom(SEED_BYTES).hex()


class LiveJournal:
    """Records every step of an agent's core.

    Args:
        config: The agent's configuration, which names the file.
        core: A new core whose random generator was seeded with `seed`.
        seed: A seed from `fresh_seed`.
        address: The agent's advertised address.
        log: The log for write errors.

    Raises:
        UsageError: If the file cannot be written.
    """

    def __init__(
        self, config: AgentConfig, core: Core, seed: str, address: Address, log: AgentLog
    ) -> None:
        path = config.gossip.journal
        self._name, self._log = config.member_name, log
        try:
            if (earlier := Path(path).resolve()).is_file() and earlier.stat().st_size:
                kept = set_aside(earlier)
                log.write(Level.INFO, "agent", "renamed earlier journal", path=str(kept))
            self._journal: Journal | None = Journal(seed, Path(path), kind=AGENT_JOURNAL)
        except OSError as error:
            raise UsageError(f"journal {path}: cannot be written: {error_text(error)}") from None
        recipe = recipe_of(core, seed)
        now = trio.current_time()
        self._journal.fault(now, self._name, "boot", address=address, recipe=recipe)
        self._keep(self._journal.flush)

    def step(self, now: float, incoming: object, effects: list[Effect]) -> None:
        """Record one input and the effects it produced."""
        journal = self._journal
        if journal is not None:
            try:
                journal.step(now, self._name, incoming, effects)
                journal.flush()
            except OSError as error:
                self._give_up(error)

    def close(self) -> None:
        """Flush and close the journal."""
        if self._journal is not None:
            self._keep(self._journal.close)

    def _keep(self, write: Callable[[], None]) -> None:
        try:
            write()
        except OSError as error:
            self._give_up(error)

    def _give_up(self, error: OSError) -> None:
        self._journal = None
        self._log.write(Level.ERROR, "agent", "stopped writing journal", error=error_text(error))
