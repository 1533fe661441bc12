"""A simulated machine that runs one core: it passes on inputs and timers, and executes the effects.

Process states: not booted, running, paused, dead. While it is paused (SIGSTOP), the kernel still
accepts datagrams and connections for it. On resume, overdue timers fire first and queued input
follows, so a probe can fail although its ack has arrived. Serf behaves like that, whereas our own
agent reads its sockets first.

The kernel's buffers are in `inbox.py`, and TCP is in `connections.py`. `host_faults.py` starves
the process of CPU, and makes the clock deviate from simulated time.
"""

import math
import random
from collections.abc import Callable, Hashable, Iterable
from functools import partial
from typing import TYPE_CHECKING, Any, ClassVar, Protocol

from swimnomad.base.fault_table import FaultTable
from swimnomad.base.names import Address, Stream
from swimnomad.base.timers import CancelTimer, SetTimer, TimerFired
from swimnomad.base.values import Value
from swimnomad.errors import UsageError
from swimnomad.protocol.serf.timers import ROUTINE_TIMERS, ReconnectTick
from swimnomad.protocol.swim.effects import (
    CloseStream,
    Core,
    Emit,
    Event,
    OpenStream,
    SendDatagram,
)
from swimnomad.protocol.swim.inputs import (
    DatagramReceived,
    LetTicksRest,
    Shutdown,
    Start,
    Timer,
    TimerSkipped,
)
from swimnomad.protocol.swim.timers import GossipTick, PushPullTick
from swimnomad.sim.connections import Connections
from swimnomad.sim.cores import find_gossip_node
from swimnomad.sim.inbox import (
    Inbox,
    Incoming,
)
from swimnomad.sim.network import Network
from swimnomad.sim.schedule import Jump, Schedule
from swimnomad.sim.streams import StreamEnd, StreamInput, StreamNetwork
from swimnomad.sim.traffic import Traffic

if TYPE_CHECKING:
    from swimnomad.journal.writer import Journal
    from swimnomad.sim.clock import Clock
    from swimnomad.sim.cpu_limit import LimitedProcess
    from swimnomad.sim.starvation import Action, LateReader
    from swimnomad.sim.tcp_packets import GossipLoop

_DIAL_TIMERS = (PushPullTick, ReconnectTick)
"""The timers that fire after the queued input on resume. memberlist reads the state for a push/pull
only once it is connected (v0.7.0, net.go, sendAndReceiveState), and has handled that input by then.
The state from before the pause could revive a member that has left since."""

Observer = Callable[[float, str, Event], None]
"""Event callback, given the time, node name and event. Must not call back into the world."""


class Companion(Protocol):
    """A component that runs alongside the core and follows the process's lifecycle."""

    def resume(self) -> None:
        """Continue after a pause; the gossip core has already received its queued input."""
        ...

    def reschedule_timers(self) -> None:
        """Reschedule all timers after a change to the host's clock."""
        ...

    def end(self) -> None:
        """Stop the component when the process exits."""
        ...


class Inspector(Protocol):
    """Reads the state of one core after each of its steps. It sees no effects, and changes nothing.

    Attributes:
        has_raised: Whether it has reported an exception. The core's state is then unknown, so the
            host gives it no further input.
    """

    has_raised: bool

    def after_step(self) -> None:
        """Inspect the core, which has handled an input."""
        ...

    def note_error(self, error: Exception, incoming: Value) -> None:
        """Report an exception of the core, unless it is the valid rejection of a command."""
        ...


def core_seed(seed: int | str, name: str, boots: int) -> str:
    """Return the random seed for a host's next core, which differs on every restart."""
    return f"{seed}/{name}/{boots}" if boots else f"{seed}/{name}"


class Host:
    """A machine that drives one core at a time; each restart creates a new core."""

    is_logged: ClassVar[bool] = True
    needs_acks: ClassVar[bool] = False
    __slots__ = (
        "_clock",
        "_connections",
        "_inbox",
        "_inspector",
        "_journal",
        "_late",
        "_left_over",
        "_network",
        "_observers",
        "_overdue",
        "_own_now",
        "_rests",
        "_rng",
        "_seed",
        "_stream_network",
        "_timers",
        "address",
        "booted_at",
        "boots",
        "clock_changed",
        "companions",
        "core",
        "faults",
        "gossip_loop",
        "inspect",
        "is_paused",
        "jump",
        "name",
        "on_error",
        "region",
        "schedule",
        "streams",
        "traffic",
        "witness",
    )

    def __init__(
        self,
        name: str,
        address: Address,
        region: str,
        schedule: Schedule,
        network: Network,
        streams: StreamNetwork,
        journal: Journal | None,
        observers: list[Observer],
        *,
        rests: bool,
        seed: int | str,
    ) -> None:
        self.name = name
        self.address = address
        self.region = region
        self.faults = FaultTable()
        self.core: Core | None = None
        """The core of the running process, or None if there is no process."""
        self.boots = 0
        self.booted_at = 0.0
        self.is_paused = False
        self.jump: Jump | None = None
        """The current jump, during which periodic timers are withheld."""
        self.streams: dict[Stream, StreamEnd] = {}
        self.companions: list[Companion] = []
        """Components that run alongside the core for the lifetime of the process."""
        self.clock_changed: Callable[[], None] | None = None
        """Reschedules the timers of an application, which may run without a core."""
        self.on_error: Callable[[Exception], None] | None = None
        """Receives what the code of the process raises. Without it, that ends the run."""
        self.inspect: Callable[[Host], Inspector] | None = None
        """Returns the inspector for the core of a process that boots."""
        self._inspector: Inspector | None = None
        self.witness: Callable[[float, object, list[Any]], None] | None = None
        """Is given the time, the input and the effects of each step of the current process."""
        self.gossip_loop: GossipLoop | None = None
        """None if sending a packet never takes time."""
        self.traffic = Traffic()
        self.schedule = schedule
        self._network = network
        self._stream_network = streams
        self._journal = journal
        self._observers = observers
        self._rests = rests
        self._seed = seed
        self._rng: random.Random | None = None
        self._clock: Clock | None = None
        self._own_now = 0.0
        self._late: LateReader | LimitedProcess | None = None
        self._timers = schedule.timers(self._fire)
        self._overdue: list[tuple[SetTimer[Timer], int]] = []
        self._left_over: list[Action] = []
        self._inbox = Inbox()
        self._connections = Connections(self, schedule, network, streams)

    @property
    def is_starved(self) -> bool:
        """Whether the process is starved or CPU-limited."""
        return self._late is not None

    @property
    def is_impaired(self) -> bool:
        """Whether a fault can make the running process accuse healthy peers, or be accused."""
        return self.is_starved

    @property
    def has_fault(self) -> bool:
        """Whether the process, its links or its clock are faulty."""
        return self._has_process_fault or self.faults.has_effect

    @property
    def has_tcp_fault(self) -> bool:
        """Like `has_fault`, but without link faults that affect only UDP."""
        has_link_fault = self.faults.applies("tcp", True) or self.faults.applies("tcp", False)
        return self._has_process_fault or has_link_fault

    @property
    def is_skewed(self) -> bool:
        """Whether the clock is stopped, or runs at another rate than the world's."""
        return self._clock is not None and self._clock.is_skewed(self.schedule.now)

    @property
    def _has_process_fault(self) -> bool:
        return self.is_paused or self.is_impaired or self.is_skewed

    @property
    def clock_time(self) -> float:
        """The host's local time, in seconds since the simulation started."""
        now = self.schedule.now
        return now if self._clock is None else self._clock.own(now)

    def world_time(self, own: float) -> float:
        """Convert the host's local time to simulated time."""
        return own if self._clock is None else self._clock.world(own)

    @property
    def is_running(self) -> bool:
        """Whether the process exists, paused or not."""
        return self.core is not None

    @property
    def runs_app(self) -> bool:
        """Whether an application's process exists, with or without a core."""
        return self.clock_changed is not None

    def boot(self, core: Core, incarnation: int = 1, advertise: Address | None = None) -> None:
        """Start a process that runs `core` at the host's address.

        `advertise` is the address that it announces, if that is not the host's.

        The journal is replayable only if the core takes all its randomness from `World.rng_for`.
        """
        assert self.core is None, f"{self.name} is already running"
        self._wake()
        self.core = core
        self._inspector = None if self.inspect is None else self.inspect(self)
        if self._journal is not None:
            from swimnomad.journal.recipe import recipe_of

            recipe = recipe_of(core, core_seed(self._seed, self.name, self.boots))
            transport = self._network.packet_transport
            self.note("boot", address=self.address, recipe=recipe, packets=transport)
        self.boots += 1
        self.booted_at = self.schedule.now
        self._network.attach(self)
        self.give(Start(advertise or self.address, incarnation))
        self.let_ticks_rest(True)

    def kill(self) -> None:
        """Kill the process without notifying its peers, and reset its connections."""
        assert self.core is not None, f"{self.name} is not running"
        self._wake()
        self.note("kill")
        self._end()

    def stop(self) -> None:
        """Shut the core down and end the process, as an agent does after leaving."""
        if self.core is not None:
            self.give(Shutdown())
            self.note("stop")
            self._end()

    def pause(self) -> None:
        """Pause the process (SIGSTOP): timers are deferred and the kernel queues input."""
        assert self.core is not None, f"{self.name} is not running"
        if not self.is_paused:
            self.let_ticks_rest(False)
            self.note("pause")
            self.is_paused = True
            if self._late is not None:
                self._late.is_held = True

    def resume(self) -> None:
        """Resume the process (SIGCONT)."""
        if not self.is_paused:
            return
        self.note("resume")
        self.is_paused = False
        overdue, self._overdue = self._overdue, []
        held, self._inbox.held = self._inbox.held, []
        left_over, self._left_over = self._left_over, []
        for read in left_over:
            read()
        if self._late is not None:
            self._late.resume()
        self._fire_overdue([one for one in overdue if not isinstance(one[0].timer, _DIAL_TIMERS)])
        for incoming in held:
            self._read_in_time(incoming)
        self._fire_overdue([one for one in overdue if isinstance(one[0].timer, _DIAL_TIMERS)])
        for companion in self.companions:
            companion.resume()
        self.let_ticks_rest(True)

    def _fire_overdue(self, overdue: list[tuple[SetTimer[Timer], int]]) -> None:
        for setting, changes in overdue:
            if self._is_set(setting) and changes == self._timers.changes:
                self._fire(setting)

    def slow_down(
        self, make_reader: Callable[[], LateReader | LimitedProcess], fault: str, **details: object
    ) -> None:
        """Let a reader decide when the process handles its input and timers, until `feed`.

        Pending input fills the same bounded buffer as during a pause.

        Raises:
            UsageError: If the process is not running.
        """
        if self.core is None and not self.runs_app:
            raise UsageError(f"{self.name} is not running")
        self.feed()
        self.let_ticks_rest(False)
        self.note(fault, **details)
        self._late = make_reader()
        self._late.is_held = self.is_paused

    def feed(self) -> None:
        """End starvation or a CPU limit and process the backlog."""
        if self._late is None:
            return
        self.note("feed")
        waiting = self._late.take_all()
        self._late = None
        if self.is_paused:
            self._left_over += waiting
            return
        for read in waiting:
            read()
        self.let_ticks_rest(True)

    def own_clock(self) -> Clock:
        """Return the clock in order to change it. Call `reschedule_timers` afterwards."""
        from swimnomad.sim.clock import Clock

        self._wake()
        if self._clock is None:
            self._clock = Clock()
        return self._clock

    def reschedule_timers(self) -> None:
        """Reschedule all timers after a change to the host's clock."""
        self._timers.changes += 1
        clock = self.own_clock()
        for setting in sorted(self._timers.settings.values(), key=lambda one: one.at):
            self._timers.set(setting, clock.world(setting.at))
        for companion in self.companions:
            companion.reschedule_timers()
        if self.clock_changed is not None:
            self.clock_changed()

    @property
    def rng(self) -> random.Random:
        """The random generator for the host's faults."""
        if self._rng is None:
            self._rng = random.Random(f"{self._seed}/{self.name}/host")
        return self._rng

    def note(self, fault: str, **details: object) -> None:
        """Record a fault or another change of the host in the journal."""
        if self._journal is not None:
            self._journal.fault(self.schedule.now, self.name, fault, **details)

    def move(self, address: Address) -> None:
        """Change the host's address while no process is running."""
        assert self.core is None, f"{self.name} is still running"
        self.address = address

    def give(self, incoming: Value, not_before: float = 0.0) -> None:
        """Pass an input to the core and execute its effects. Not called while paused.

        `not_before` is a lower bound on the local time that the core sees.
        """
        core, inspector = self.core, self._inspector
        assert core is not None, f"{self.name} is not running"
        if inspector is not None and inspector.has_raised:
            return
        now = own = self.schedule.now
        if self.jump is not None and not (
            now <= self.jump.drained and isinstance(incoming, DatagramReceived | StreamInput)
        ):
            self._wake()
        clock = None
        if self._clock is not None:
            # Rounding must not put the clock before its last reading or the timer that just fired.
            clock = own = self._own_now = max(self._clock.own(now), self._own_now, not_before)
        journal = self._journal
        if journal is not None:
            journal.input(now, self.name, incoming, clock)
        try:
            effects: list[Any] = core.handle(incoming, own)  # dispatched by type below
        except Exception as error:
            if inspector is not None:
                inspector.note_error(error, incoming)
            if inspector is None or not inspector.has_raised:
                error.add_note(f"node {self.name} at {now!r} s, handling {incoming!r}"[:2000])
                self.fail(error)
            return
        if inspector is not None:
            inspector.after_step()
        if journal is not None:
            journal.effects(now, self.name, effects)
        if self.witness is not None:
            self.witness(now, incoming, effects)
        for effect in effects:
            # Hot path: comparing types is faster than `match`. Common effects come first.
            kind = type(effect)
            if kind is SetTimer:
                self._timers.set(effect, effect.at if clock is None else self.world_time(effect.at))
            elif kind is CancelTimer:
                self._timers.settings.pop(effect.timer, None)
            elif kind is SendDatagram:
                traffic = self.traffic
                traffic.datagrams_sent += 1
                traffic.datagram_bytes_sent += len(effect.data)
                if self._network.has_zones and self._network.crosses_zones(self, effect.to):
                    traffic.cross_zone_bytes_sent += len(effect.data)
                self._network.send_datagram(self, effect.to, effect.data)
            elif kind is Emit:
                try:
                    for observer in self._observers:
                        observer(now, self.name, effect.event)
                except Exception as error:
                    self.fail(error)
            else:
                self._connections.carry_out(effect)

    def fail(self, error: Exception) -> None:
        """Pass an exception of the process to `on_error`, or else raise it."""
        if self.on_error is None:
            raise error
        self.on_error(error)

    def send_aside(self, to: Address, data: bytes, timeout: float) -> None:
        """Send a push/pull on a connection that the core does not know, so it ignores the reply."""
        stream, carry_out = self._connections.next_aside(), self._connections.carry_out
        self.note("send-aside", stream=stream, to=to, data=data)
        carry_out(OpenStream(stream, to, data))
        self.schedule.at(self.schedule.now + timeout, carry_out, CloseStream(stream))

    @property
    def timers(self) -> Iterable[SetTimer[Timer]]:
        """The pending timers of the core."""
        return self._timers.settings.values()

    def due(self, timer: Hashable) -> float:
        """Return the simulated time at which one of the core's timers fires, or infinity."""
        setting = self._timers.settings.get(timer)
        return math.inf if setting is None else self.world_time(setting.at)

    def catch_up(self) -> None:
        """Report the timers that were withheld during a jump to the core."""
        overdue, self._overdue = self._overdue, []
        for setting, _ in overdue:
            if self._is_set(setting):
                self.give(TimerSkipped(setting.timer, setting.at, True), setting.at)

    def _wake(self) -> None:
        if self.jump is not None:
            self.jump.wake()

    def receive_datagram(self, data: bytes, source: Address) -> None:
        """Receive a datagram from the network, ignoring empty ones as memberlist does."""
        if not data:
            return
        incoming = DatagramReceived(data, source)
        traffic = self.traffic
        must_wait = self.is_paused or self._late is not None
        if must_wait and not self._inbox.has_space_for(incoming):
            traffic.datagrams_dropped += 1
            return
        traffic.datagrams_received += 1
        traffic.datagram_bytes_received += len(data)
        if must_wait:
            self._defer(incoming)
        else:
            self.give(incoming)

    def is_listening(self) -> bool:
        """Return whether the port is open; it stays open while the process is paused."""
        return self.core is not None

    def can_accept(self) -> bool:
        """Return whether the accept backlog has space."""
        return self.core is not None and self._inbox.can_accept

    def next_inbound(self) -> Stream:
        """Return an ID for an accepted connection, unique even across restarts."""
        return self._connections.next_inbound()

    def receive_stream(self, incoming: StreamInput) -> None:
        """Deliver a connection event, or queue it if the process is paused or starved."""
        if self.core is None:
            return
        if self.is_paused or self._late is not None:
            self._defer(incoming)
        else:
            self.give(incoming)

    def _defer(self, incoming: Incoming) -> None:
        """Queue input that the process cannot read yet."""
        self._inbox.reserve(incoming)
        if self.is_paused:
            self._inbox.held.append(incoming)
        else:
            self._read_in_time(incoming)

    def do_in_time(self, action: Action) -> None:
        """Run an action in the process immediately, or after a delay if the process is starved."""
        if self._late is None:
            action()
        else:
            self._late.add(action)

    def _read_in_time(self, incoming: Incoming) -> None:
        read = partial(self._read, incoming)
        if self._late is not None and isinstance(incoming, DatagramReceived):
            self._late.add_datagram(read)
        else:
            self.do_in_time(read)

    def _read(self, incoming: Incoming) -> None:
        """Pass queued input to the core and release its buffer space."""
        self._inbox.release(incoming)
        self.give(incoming)

    def let_ticks_rest(self, allowed: bool) -> None:
        """Enable or disable skipping of idle gossip ticks.

        The core reacts to late ticks, so skipping must end before a fault delays them, and it stays
        off while the host is paused or starved.
        """
        if self.is_paused or self._late is not None:
            return
        if self._rests and find_gossip_node(self.core) is not None:
            self.give(LetTicksRest(allowed))

    def _end(self) -> None:
        companions, self.companions = self.companions, []
        for companion in companions:
            companion.end()
        self._stream_network.abandon(self)
        self._network.detach(self)
        self.core = self.witness = None
        self.is_paused = False
        if self._late is not None:
            self._late.take_all()  # discard the backlog
            self._late = None
        self._left_over.clear()
        self._timers.settings.clear()
        self._overdue.clear()
        self._inbox = Inbox()

    def _fire(self, setting: SetTimer[Timer]) -> None:
        if self.is_paused or (self.jump is not None and isinstance(setting.timer, ROUTINE_TIMERS)):
            self._overdue.append((setting, self._timers.changes))
        elif self._late is not None:
            self._late.add_timer(partial(self._fire_late, setting))
        elif self.gossip_loop is not None and type(setting.timer) is GossipTick:
            self._fire_gossip_tick(setting, self.gossip_loop)
        else:
            del self._timers.settings[setting.timer]
            self.give(TimerFired(setting.timer), setting.at)

    def _fire_gossip_tick(self, setting: SetTimer[Timer], loop: GossipLoop) -> None:
        if loop.unsent or loop.blocked_until > self.schedule.now:
            self._timers.set(setting, max(loop.blocked_until, self.schedule.now))
        else:
            loop.is_in_tick = True
            self._fire_late(setting)
            loop.is_in_tick = False

    def _fire_late(self, setting: SetTimer[Timer]) -> None:
        if self._is_set(setting):
            del self._timers.settings[setting.timer]
            self.give(TimerFired(setting.timer), setting.at)

    def _is_set(self, setting: SetTimer[Timer]) -> bool:
        """Return whether a timer is still pending: not replaced, cancelled or killed."""
        return self._timers.settings.get(setting.timer) is setting
