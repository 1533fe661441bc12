"""The ring entries of modelled nodes. Each of their heartbeats has the number of its state."""

import math
import random
from collections.abc import Callable

from swimnomad.features.ring.entries import Entries, Entry, State
from swimnomad.features.ring.settings import RingSettings, ring_settings
from swimnomad.scenario.backends.model.backend import ModelBackend
from swimnomad.sim.model.loops import layout

STATES: tuple[State, ...] = ("ACTIVE", "JOINING", "LEAVING")
"""The states by their numbers. An entry starts with the first."""


class ModelEntries(Entries):
    """The entries of a pool.

    Attributes:
        changed: The members whose entries were ever not `ACTIVE`.
    """

    def __init__(self, backend: ModelBackend) -> None:
        rng = random.Random(f"{backend.seed}/ring")
        super().__init__(backend, backend.stream, backend.spec, rng)
        self._backend, self._application = backend, backend.application
        self._pool, self._number_of = backend.cluster.tables.pool, backend.nodes.number_of
        self._settings = ring_settings(backend.spec.agent_values)
        self.changed: set[int] = set()

    def settings_of(self, name: str) -> RingSettings:
        return self._settings

    def _schedule(self, time: float, action: Callable[[], None]) -> None:
        async def act() -> None:
            action()

        self._backend.do_at(time, act)

    def _process_of(self, name: str) -> int | None:
        member = self._number_of(name)
        is_stopped = self._pool.peers[member].life == layout.STOPPED
        return None if is_stopped else self._pool.members[member].boot

    def _is_paused(self, name: str) -> bool:
        return self._pool.peers[self._number_of(name)].life == layout.PAUSED

    def _is_joining(self, name: str, since: float) -> bool:
        its = self._pool.members[self._number_of(name)]
        is_first_attempt = self._backend.now < since + self._pool.settings.join_retry
        return bool(its.seed_count) and not its.has_joined and is_first_attempt

    def _own_entry(self, name: str) -> Entry | None:
        if not (value := self._application.own_entry(self._number_of(name))):
            return None
        update = self._application.update_of(value)
        return Entry(math.floor(update.time), None if value & 1 else STATES[update.state])

    def _has_heartbeats(self, name: str) -> bool:
        return self._pool.carriers[self._number_of(name)].has_heartbeats

    def _send_heartbeats(self, name: str, settings: RingSettings, delay: float) -> None:
        self._application.start_heartbeats(self._number_of(name), delay)

    def _send_state(self, name: str, state: State) -> None:
        member = self._number_of(name)
        if state != "ACTIVE":
            self.changed.add(member)
        self._application.send_entry(member, STATES.index(state))
