"""Fault injection between the sockets and the core of a live agent.

The shim exists only in agents started with fault injection enabled. With no faults set, it costs
one check of an empty table per datagram. A blocked stream stalls as if its packets were lost: the
data is delivered once the block is lifted, unless the core has timed out first.
"""

import heapq
import math
import random
from collections.abc import Callable

import trio

from swimnomad.base.fault_table import FaultTable
from swimnomad.base.faults import ApiFault, LinkFault
from swimnomad.base.names import Address

DELAYED_MAX = 65_536

Handover = Callable[[bytes, Address], None]


class FaultShim:
    """An agent's fault table, implementing `FaultPort`, and the traffic it is delaying.

    Args:
        rng: Random generator for all fault decisions.
        delayed_max: Maximum datagrams delayed at once; any more are dropped and counted.
    """

    def __init__(self, rng: random.Random, delayed_max: int = DELAYED_MAX) -> None:
        self.table = FaultTable()
        self._rng = rng
        self._delayed_max = delayed_max
        self._delayed: list[tuple[float, int, Handover, bytes, Address]] = []
        self._held: list[tuple[bool, Handover, bytes, Address]] = []
        """Datagrams held until their fault is removed."""
        self._sequence = 0
        self._earlier = trio.Event()
        self._rules_changed = trio.Event()
        self.datagrams_faulted = 0
        """Datagrams deliberately dropped, corrupted, delayed or duplicated."""
        self.datagrams_overflowed = 0
        """Datagrams dropped because too many were being delayed."""

    # `FaultPort` implementation.

    def list_faults(self) -> dict[str, LinkFault]:
        """Return the active faults by name, oldest first."""
        return self.table.list_faults()

    def set_fault(self, name: str, fault: LinkFault) -> None:
        """Add a fault, replacing any fault with the same name.

        Raises:
            UsageError: If a value is out of range or there are too many faults.
        """
        self.table.set_fault(name, fault)
        self._announce_change()

    def clear_faults(self, name: str | None = None) -> int:
        """Remove one fault or all of them, and return the number removed."""
        count = self.table.clear_faults(name)
        self._announce_change()
        return count

    def api_faults(self, path: str) -> dict[str, ApiFault]:
        """Return the faults that hit one HTTP request, by name."""
        return self.table.api_faults(path, self._rng)

    # Called by the endpoint.

    def wrap_datagrams(self, send: Handover, deliver: Handover) -> tuple[Handover, Handover]:
        """Return versions of `send` and `deliver` that apply the fault rules."""

        def faulty_send(data: bytes, to: Address) -> None:
            if self.table.applies("udp", inbound=False):
                self._judge(False, send, data, to)
            else:
                send(data, to)

        def faulty_deliver(data: bytes, source: Address) -> None:
            if self.table.applies("udp", inbound=True):
                self._judge(True, deliver, data, source)
            else:
                deliver(data, source)

        return faulty_send, faulty_deliver

    async def hold_stream(self, inbound: bool, remote: str, data: bytes) -> None:
        """Wait until the fault rules allow `data`; empty data represents a connect or EOF."""
        while self.table.blocks("tcp", inbound, remote):
            await self._rules_changed.wait()
        if self.table.applies("tcp", inbound):
            delay = sum(
                delivery.delay
                for delivery in self.table.deliveries("tcp", inbound, remote, data, self._rng)
            )
            await trio.sleep(delay)

    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Deliver delayed datagrams when they are due, until cancelled."""
        task_status.started()
        while True:
            self._earlier = trio.Event()
            deadline = self._delayed[0][0] if self._delayed else math.inf
            with trio.move_on_at(deadline):
                await self._earlier.wait()
            now = trio.current_time()
            while self._delayed and self._delayed[0][0] <= now:
                _, _, hand_over, data, address = heapq.heappop(self._delayed)
                hand_over(data, address)

    def _judge(self, inbound: bool, hand_over: Handover, data: bytes, remote: Address) -> None:
        if self.table.holds(inbound, remote.host):
            if len(self._held) < self._delayed_max:
                self._held.append((inbound, hand_over, data, remote))
            else:
                self.datagrams_overflowed += 1
            return
        deliveries = self.table.deliveries("udp", inbound, remote.host, data, self._rng)
        if len(deliveries) != 1 or deliveries[0].delay > 0 or deliveries[0].data != data:
            self.datagrams_faulted += 1
        for delivery in deliveries:
            if delivery.delay <= 0:
                hand_over(delivery.data, remote)
            else:
                self._hold(delivery.delay, hand_over, delivery.data, remote)

    def _hold(self, delay: float, hand_over: Handover, data: bytes, remote: Address) -> None:
        if len(self._delayed) >= self._delayed_max:
            self.datagrams_overflowed += 1
            return
        self._sequence += 1
        at = trio.current_time() + delay
        heapq.heappush(self._delayed, (at, self._sequence, hand_over, data, remote))
        if self._delayed[0][1] == self._sequence:
            self._earlier.set()

    def _announce_change(self) -> None:
        held, self._held = self._held, []
        for datagram in held:  # the faults may hold it again
            self._judge(*datagram)
        self._rules_changed.set()
        self._rules_changed = trio.Event()
