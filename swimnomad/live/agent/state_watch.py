"""Change notifications for the replicated state, used by blocking queries."""

from swimnomad.live.runtime.loop import Signal, current_loop
from swimnomad.nomad.state.store import StateStore
from swimnomad.nomad.state.tables import Table


class StateWatch:
    """A `Watch` that wakes the tasks waiting on a table when it is written."""

    def __init__(self, state: StateStore) -> None:
        self._state = state
        self._waiting: dict[Table, dict[Signal, None]] = {table: {} for table in Table}
        state.subscribe(self._wake)

    @property
    def waiting_count(self) -> int:
        """The number of waiting tasks, each counted once per table."""
        return sum(map(len, self._waiting.values()))

    async def changed(self, tables: tuple[Table, ...], index: int, seconds: float) -> None:
        """Wait up to `seconds` until one of the tables has been written after `index`."""
        loop = current_loop()
        if self._state.index_of(*tables) > index or seconds <= 0:
            await loop.checkpoint()
            return
        signal = loop.signal()
        for table in tables:
            self._waiting[table][signal] = None
        try:
            await signal.wait(loop.now() + seconds)
        finally:
            for table in tables:
                self._waiting[table].pop(signal, None)

    def _wake(self, tables: tuple[Table, ...]) -> None:
        for table in tables:
            for signal in self._waiting[table]:
                signal.notify()
