"""The pipes on which the simulator and a child exchange wakeups and turns.

Most turns are timers without any effect. So the messages are plain tuples, which are pickled many
times faster than classes, and the addresses of the nodes are sent only when they have changed.
A socket pair would wake a waiting process a second time, when the other one reads.
"""

import os
import pickle
from collections.abc import Mapping
from typing import Any

from swimnomad.features.apps.sim.turns import Turn, Wakeup

_SIZE_BYTES, _READ_BYTES = 4, 65_536


class Channel:
    """One end of two pipes. If the other has gone, it raises `EOFError` or `OSError`."""

    def __init__(self, incoming: int, outgoing: int) -> None:
        self.incoming, self.outgoing = incoming, outgoing
        self._addresses: Mapping[str, str] = {}

    def send_wakeup(self, wakeup: Wakeup) -> None:
        addresses = None if wakeup.addresses is self._addresses else wakeup.addresses
        self._addresses = wakeup.addresses
        self._send((wakeup.now, wakeup.inputs, addresses, wakeup.must_leave))

    def receive_wakeup(self) -> Wakeup:
        now, inputs, addresses, must_leave = self._receive()
        self._addresses = addresses or self._addresses
        return Wakeup(now, inputs, (), self._addresses, must_leave)

    def send_turn(self, turn: Turn) -> None:
        self._send((turn.time, turn.end, turn.effects, turn.deadline, turn.resets, turn.has_hung))

    def receive_turn(self) -> Turn:
        return Turn(*self._receive())

    def _send(self, message: object) -> None:
        body = pickle.dumps(message)
        rest = memoryview(len(body).to_bytes(_SIZE_BYTES) + body)
        while rest:
            rest = rest[os.write(self.outgoing, rest) :]

    def _receive(self) -> Any:  # noqa: ANN401 - a tuple of fields
        """Return the next message. The ends take turns, so nothing can follow it."""
        data = bytearray()
        while len(data) < _SIZE_BYTES + int.from_bytes(data[:_SIZE_BYTES]):
            if not (chunk := os.read(self.incoming, _READ_BYTES)):
                raise EOFError
            data += chunk
        return pickle.loads(data[_SIZE_BYTES:])
