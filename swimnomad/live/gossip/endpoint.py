"""Drives one protocol core on real sockets.

The core handles one input at a time, and its effects are executed in order without blocking. So it
needs no lock, and the journal records its inputs in exactly the order it handled them.

Commands and stream events pass through a bounded inbox to the endpoint's task. UDP packets and
timers, which are all that an idle member handles, are fed to the core by the task that notices
them, because switching tasks costs as much as handling them. They never overtake the inbox.

When the inbox is full, packets are dropped and counted, and the senders of other inputs wait.
Sockets are read before overdue timers fire. Otherwise, after a pause, unread acks would look like
timeouts. A TCP connection that a fault blocks is held, and not reset.
"""

import math
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

import trio

from swimnomad.base.names import Address, Operation
from swimnomad.base.timers import CancelTimer, SetTimer, TimerFired
from swimnomad.base.values import Value
from swimnomad.errors import OperationError, UsageError
from swimnomad.live.gossip.bind import BoundSockets
from swimnomad.live.gossip.connection import NoteConnected, StreamLimits
from swimnomad.live.gossip.counters import DatagramDropped, EndpointCounters
from swimnomad.live.gossip.shim import FaultShim, Handover
from swimnomad.live.gossip.tcp import StreamTable
from swimnomad.live.gossip.udp import DatagramPort
from swimnomad.live.runtime.alarm import TICK, Alarm, AlarmClock, round_up
from swimnomad.live.runtime.hub import EventHub
from swimnomad.live.runtime.inbox import Inbox
from swimnomad.live.runtime.operations import Operations
from swimnomad.live.runtime.peer_guard import PeerGuard
from swimnomad.live.runtime.timers import TimerHeap
from swimnomad.protocol.serf.timers import ROUTINE_TIMERS
from swimnomad.protocol.swim.effects import (
    CloseStream,
    Core,
    Effect,
    Emit,
    Event,
    OpenStream,
    SendDatagram,
    WriteStream,
)
from swimnomad.protocol.swim.events import InputDropped
from swimnomad.protocol.swim.inputs import (
    DatagramReceived,
    DeferrableTimer,
    Shutdown,
    Start,
    StreamEnded,
    StreamFailed,
    StreamOpened,
    StreamReceived,
    Timer,
)
from swimnomad.protocol.swim.remarks import NoteRemark, Remark

Witness = Callable[[float, Any, list[Effect]], None]
"""Callback for each step of the core, given the time, the input and the effects."""
_STREAM_INPUTS = (StreamOpened, StreamReceived, StreamEnded, StreamFailed)


class EndpointLimits(Value, frozen=True):
    """Queue and batch limits of a gossip endpoint."""

    inbox_items: int = 4096
    inbox_bytes: int = 16 * 1024 * 1024
    datagrams_per_wake: int = 64
    """Maximum number of datagrams read before yielding to other tasks."""
    inputs_per_turn: int = 256
    """Maximum number of inputs (and of timers) handled before yielding to other tasks."""
    streams: StreamLimits = StreamLimits()


class GossipEndpoint:
    """The driver that connects a core to a UDP socket and a TCP listener on one port.

    Args:
        core: The protocol core.
        sockets: Sockets from `bind_pair`; the endpoint closes them.
        first: The core's first inputs; by default `Start` with the bound address.
        limits: Queue and batch limits.
        shim: The fault shim; None unless fault injection is enabled.
        guard: Decides which local users may be peers; None admits all.
        witnesses: Called with every `(now, input, effects)` before the effects are carried out.
        grid: Periodic work, such as a probe, starts at a multiple of this many seconds. Endpoints
            in one process then share wake-ups, which cost more than the work: the CPU caches are
            cold after each sleep.
    """

    def __init__(
        self,
        core: Core,
        sockets: BoundSockets,
        *,
        first: Sequence[object] = (),
        limits: EndpointLimits | None = None,
        shim: FaultShim | None = None,
        guard: PeerGuard | None = None,
        witnesses: Sequence[Witness] = (),
        grid: float = TICK,
    ) -> None:
        self.core = core
        self.address = sockets.address
        self.counters = EndpointCounters()
        self.hub = EventHub()
        self.note_timer: Callable[[Timer, float], None] | None = None
        """Called with each fired timer and the seconds taken by the core and its effects."""
        self.note_connected: NoteConnected | None = None
        """Called with each outbound stream once it is connected, so that its request is counted."""
        self.note_remark: NoteRemark | None = None
        """Called with each socket-level problem; see `counters.py`."""
        self._limits = limits or EndpointLimits()
        self._sockets = sockets
        self._first = first or (Start(sockets.address),)
        self._shim = shim
        self._witnesses = witnesses
        self._grid = grid
        self._inbox = Inbox(self._limits.inbox_items, self._limits.inbox_bytes)
        self._timers = TimerHeap()
        self._alarm = Alarm(partial(self._try, self._take_turn))
        self._deferred: dict[Timer, Alarm] = {}
        """Deferrable timers waiting to be moved to `_timers`."""
        self._operations = Operations()
        self._udp = DatagramPort(
            sockets.udp, self.counters, self._limits.datagrams_per_wake, self._remark, guard
        )
        self._streams = StreamTable(
            sockets.address,
            self._inbox,
            self.counters,
            self._limits.streams,
            shim,
            guard,
            self._remark,
        )
        self._send: Handover = self._udp.send
        self._deliver: Handover = self._take_datagram
        if shim is not None:
            self._send, self._deliver = shim.wrap_datagrams(self._udp.send, self._take_datagram)
        self._carry_out: dict[type[Effect], Callable[[Any], None]] = {
            SendDatagram: lambda effect: self._send(effect.data, effect.to),
            SetTimer: self._set_timer,
            CancelTimer: self._cancel_timer,
            Emit: self._emit,
            OpenStream: self._open_stream,
            WriteStream: lambda effect: self._streams.write(effect.stream, effect.data),
            CloseStream: lambda effect: self._streams.close(effect.stream),
        }
        self._nursery: trio.Nursery | None = None
        self._is_stopped = False
        self._error: Exception | None = None
        """An exception from a step in another task, for the endpoint's task to raise."""

    # For callers.

    async def execute(self, make_command: Callable[[Operation], Any]) -> Event:
        """Send a command to the core under a new operation number and await its outcome.

        Cancelling has an effect only until the command is queued; after that, it runs regardless.

        Raises:
            UsageError: If the core rejects the command; nothing has changed.
            OperationError: If the endpoint stopped before the outcome was known.
        """
        if self._is_stopped:
            raise OperationError("the agent has stopped", may_have_happened=False)
        with self._operations.begin() as operation:
            await self._inbox.put(make_command(operation.number))
            return await operation.outcome()

    @property
    def stream_count(self) -> int:
        """The number of open connections, including lingering ones."""
        return max(len(self._streams), self._streams.inbound_open)

    @property
    def timer_count(self) -> int:
        """The number of pending timers."""
        return len(self._timers) + len(self._deferred)

    @property
    def inbox_length(self) -> int:
        """The number of inputs queued for the core."""
        return len(self._inbox)

    # The endpoint's tasks.

    async def serve(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Run until cancelled, signalling readiness after the core's first inputs.

        On exit the core is shut down, waiting callers get an error, event subscriptions end and the
        sockets are closed.
        """
        try:
            AlarmClock.current()
            async with trio.open_nursery() as self._nursery:
                if self._shim is not None:
                    await self._nursery.start(self._shim.run)
                for incoming in self._first:
                    self._feed(incoming, trio.current_time())
                self._nursery.start_soon(self._read_forever)
                self._nursery.start_soon(
                    self._streams.accept_forever, self._sockets.listener, self._nursery
                )
                task_status.started()
                await self._own_core()
        finally:
            self._stop()

    async def _own_core(self) -> None:
        try:
            while self._error is None:
                self._take_turn()
                await self._inbox.wait()
            raise self._error
        finally:
            self._nursery = None  # It is closing, so `_try` must run no more steps.

    async def _read_forever(self) -> None:
        while True:
            await trio.lowlevel.wait_readable(self._sockets.udp)
            self._udp.drain(self._deliver)

    def _try(self, step: Callable[..., None], *arguments: object) -> None:
        """Run a step in a task that must not fail, such as the alarm clock of all endpoints."""
        if self._error is None and self._nursery is not None:
            try:
                step(*arguments)
            except Exception as error:
                self._error = error
                self._inbox.wake()

    def _take_turn(self) -> None:
        self.counters.turns += 1
        self._feed_inbox()
        if self._timers.next_deadline() <= trio.current_time():
            # Drain the socket first: after a pause (SIGSTOP, a busy machine), unread acks
            # would look like timeouts.
            self._udp.drain(self._deliver)
            self._feed_inbox()
            self._feed_timers()
        self._alarm.set(self._timers.next_deadline())

    def _feed_inbox(self) -> None:
        inbox = self._inbox
        for _ in range(self._limits.inputs_per_turn):
            incoming = inbox.take()
            if incoming is None:
                return
            if type(incoming) is DatagramReceived:
                self._feed(incoming, trio.current_time())
            elif isinstance(incoming, _STREAM_INPUTS):
                self._feed_stream_input(incoming)
            else:
                self._feed_command(incoming)

    def _feed_timers(self) -> None:
        """Fire a bounded number of due timers, so that the core cannot starve other tasks."""
        due = trio.current_time()
        for _ in range(self._limits.inputs_per_turn):
            timer = self._timers.pop_due(due)
            if timer is None:
                return
            self.counters.timers_fired += 1
            began = trio.current_time()
            self._feed(TimerFired(timer), began)
            if self.note_timer is not None:
                self.note_timer(timer, trio.current_time() - began)

    def _feed_stream_input(
        self, incoming: StreamOpened | StreamReceived | StreamEnded | StreamFailed
    ) -> None:
        if incoming.stream not in self._streams:
            return  # The core has closed the stream and must get no more events for it.
        if isinstance(incoming, StreamFailed):
            self._streams.forget(incoming.stream)
        self._feed(incoming, trio.current_time())

    def _feed_command(self, command: Any) -> None:  # noqa: ANN401 - each core has its own union
        try:
            self._feed(command, trio.current_time())
        except UsageError as error:
            if not self._operations.refuse(getattr(command, "operation", None), error):
                raise

    def _feed(self, incoming: Any, now: float) -> None:  # noqa: ANN401 - as above
        effects = self.core.handle(incoming, now)
        for witness in self._witnesses:
            witness(now, incoming, effects)
        carry_out = self._carry_out
        for effect in effects:
            carry_out[type(effect)](effect)

    def _take_datagram(self, data: bytes, source: Address) -> None:
        if not self._inbox:
            self._try(self._feed, DatagramReceived(data, source), trio.current_time())
            self._alarm.set(self._timers.next_deadline())
        elif not self._inbox.offer(DatagramReceived(data, source), len(data)):
            self.counters.datagrams_dropped += 1
            self._remark(DatagramDropped(source))

    def _remark(self, remark: Remark) -> None:
        if self.note_remark is not None:
            self.note_remark(remark)

    def _stop(self) -> None:
        if self._is_stopped:
            return
        self._is_stopped = True
        self._nursery = None
        self._feed(Shutdown(), trio.current_time())
        self._timers.clear()
        for alarm in (self._alarm, *self._deferred.values()):
            alarm.set(math.inf)
        self._deferred.clear()
        self._operations.stop()
        self.hub.close()
        self._sockets.close()

    # Effects.

    def _set_timer(self, effect: SetTimer[Timer]) -> None:
        if isinstance(effect.timer, DeferrableTimer):
            self._cancel_timer(effect)
            ring = partial(self._try, self._fire_deferred, effect)
            alarm = self._deferred[effect.timer] = Alarm(ring, deferrable=True)
            alarm.set(effect.at)
        elif type(effect.timer) in ROUTINE_TIMERS:
            self._timers.set(effect.timer, round_up(effect.at, self._grid))
        else:
            self._timers.set(effect.timer, effect.at)

    def _fire_deferred(self, effect: SetTimer[Timer]) -> None:
        del self._deferred[effect.timer]
        self._timers.set(effect.timer, effect.at)
        self._take_turn()

    def _cancel_timer(self, effect: CancelTimer[Timer] | SetTimer[Timer]) -> None:
        self._timers.cancel(effect.timer)
        if self._deferred and (alarm := self._deferred.pop(effect.timer, None)):
            alarm.set(math.inf)

    def _emit(self, effect: Emit) -> None:
        event = effect.event
        if isinstance(event, InputDropped):
            self.counters.inputs_dropped += 1
        operation = getattr(event, "operation", None)
        if operation is not None:
            self._operations.finish(operation, event)
        self.hub.publish(event)

    def _open_stream(self, effect: OpenStream) -> None:
        if self._nursery is not None:
            self._streams.open(
                effect.stream, effect.to, effect.data, self._nursery, self.note_connected
            )
