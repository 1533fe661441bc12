"""The life cycle of ring entries, as dskit's lifecycler drives it, on both simulators.

Source: grafana/dskit, ring/lifecycler.go, initRing, loop and stopping.
"""

import math
import random
from collections.abc import Callable, Hashable, Sequence
from functools import partial
from typing import Literal, NamedTuple

from swimnomad.features.ring.facts import IngesterChanged, ReplayAssumed, Ring
from swimnomad.features.ring.keys import RingKeys
from swimnomad.features.ring.settings import Request, RingSettings
from swimnomad.scenario.facts.stream import EventStream
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.steps.base.backend import Backend

State = Literal["JOINING", "ACTIVE", "LEAVING"]
JOIN_POLL = 0.05
"""Seconds between two checks whether a node has joined, and so has a copy of the ring."""
REDIAL_DELAY, REDIAL_FACTOR, REDIAL_JITTER = 1.0, 1.6, 0.2
"""The backoff of a gRPC client. Source: grpc/grpc, doc/connection-backoff.md."""


class Entry(NamedTuple):
    """An entry in a copy of the ring. A tombstone has no state."""

    timestamp: int
    state: State | None


class Entries:
    """Base class for the entries of a cluster that has not booted any node yet.

    Attributes:
        pending: The number of actions that are scheduled.
    """

    def __init__(
        self, backend: Backend, stream: EventStream, spec: ScenarioCluster, rng: random.Random
    ) -> None:
        self._clock, self._stream, self._spec, self._rng = backend, stream, spec, rng
        self._nodes, self._ring_keys = stream.facts.nodes, spec.of(RingKeys)
        ingesters = spec.definition.ingesters
        assert ingesters is not None
        self._ingesters = ingesters
        self.pending = 0
        self._addresses: dict[str, Hashable] = {}
        self._replays: dict[str, float] = {}
        self._with_log: set[str] = set()
        """The ingesters whose data has a log to replay."""
        self._with_tokens: set[str] = set()
        """The ingesters whose data has a file with their tokens."""
        stream.listen(ReplayAssumed, self._on_replay)

    # --- what each simulator provides -------------------------------------------------------------

    def settings_of(self, name: str) -> RingSettings:
        """Return the settings of a node's latest start."""
        raise NotImplementedError

    def _schedule(self, time: float, action: Callable[[], None]) -> None:
        raise NotImplementedError

    def _process_of(self, name: str) -> int | None:
        """Return a number that changes with each start of a node; None while it is stopped."""
        raise NotImplementedError

    def _is_paused(self, name: str) -> bool:
        raise NotImplementedError

    def _is_joining(self, name: str, since: float) -> bool:
        """Return whether a node that started at `since` is still in its first attempt to join."""
        raise NotImplementedError

    def _address_of(self, name: str) -> Hashable:
        return name

    def _time_of(self, name: str) -> float:
        """Return the time on a node's own clock."""
        return self._clock.now

    def _own_entry(self, name: str) -> Entry | None:
        """Return an ingester's entry in its own copy of the ring."""
        raise NotImplementedError

    def _has_heartbeats(self, name: str) -> bool:
        raise NotImplementedError

    def _send_heartbeats(self, name: str, settings: RingSettings, delay: float) -> None:
        """Make an ingester gossip its entry after a delay, and then once in each period."""
        raise NotImplementedError

    def _send_state(self, name: str, state: State) -> None:
        """Make an ingester gossip a state now, and in its later heartbeats."""
        raise NotImplementedError

    # --- starting ---------------------------------------------------------------------------------

    def empty_disk(self, name: str) -> None:
        """Note that a node is about to restart without its data."""
        self._with_tokens.discard(name)
        self._with_log.discard(name)

    def note_registered(self, name: str) -> None:
        """Note that an ingester has an entry, and the data that goes with it."""
        self._addresses[name] = self._address_of(name)
        self._with_log.add(name)
        if self.settings_of(name).tokens_file_path:
            self._with_tokens.add(name)

    def start_up(self, name: str) -> None:
        """Let the new process of an ingester replay its log, and then register in the ring."""
        replay = max(self._ring_keys.replay_time, self._replays.pop(name, 0.0))
        replay *= name in self._with_log
        self._with_log.add(name)
        self._set_serving(name, ())
        self._after(replay, name, partial(self._register, name, self._clock.now))

    def _on_replay(self, event: ReplayAssumed) -> None:
        self._replays |= dict.fromkeys(event.nodes, event.seconds)

    def _register(self, name: str, booted: float) -> None:
        """Continue with the entry that the node finds in its copy of the ring, or add one."""
        if self._is_joining(name, booted):
            self._after(JOIN_POLL, name, partial(self._register, name, booted))
            return
        now, settings, found = self._clock.now, self.settings_of(name), self._own_entry(name)
        state = found.state if found else None
        is_same_address = self._addresses.get(name) == self._address_of(name)
        redial = self._redial_time(now - self._nodes.ended.get(name, now)) * is_same_address
        self._after(redial, name, partial(self._set_serving, name, None))
        if state == "ACTIVE" and is_same_address:  # dskit finds nothing to change.
            self._start_heartbeats(name)
        elif state in ("ACTIVE", "LEAVING") or (state is None and name in self._with_tokens):
            self._enter(name, "ACTIVE")
        else:
            first: State = "JOINING" if settings.observe_period else "ACTIVE"
            self._after(settings.join_after, name, partial(self._enter, name, first))

    def _redial_time(self, downtime: float) -> float:
        """Return for how long the last client still backs off from a node that has returned."""
        delay = min(REDIAL_DELAY + (REDIAL_FACTOR - 1) * downtime, self._ingesters.redial_time)
        return delay * self._rng.uniform(0.5, 1 + REDIAL_JITTER)

    def _enter(self, name: str, state: State) -> None:
        self._start_heartbeats(name)
        self._write(name, state)
        if state == "JOINING":
            wait = self.settings_of(name).observe_period
            self._after(wait, name, partial(self._write, name, "ACTIVE"))

    def _start_heartbeats(self, name: str) -> None:
        settings = self.settings_of(name)
        self._send_heartbeats(name, settings, settings.heartbeat_period)
        self.note_registered(name)

    def _write(self, name: str, state: State) -> None:
        """Gossip a new state, in a later second than the entry's previous change."""
        if not self._has_heartbeats(name):
            return
        now, entry = self._time_of(name), self._own_entry(name)
        if entry and entry.timestamp >= math.floor(now):
            self._after(math.floor(now) + 1.001 - now, name, partial(self._write, name, state))
        else:
            self._send_state(name, state)

    # --- stopping ---------------------------------------------------------------------------------

    def start_leaving(self, names: Sequence[str]) -> float:
        """Make some ingesters `LEAVING`, and return the seconds until they may leave the pool."""
        served: tuple[Request, ...] = ("reads",) if self._ingesters.are_read_while_leaving else ()
        for name in names:
            if (entry := self._own_entry(name)) is None:
                continue
            if name not in self._stream.facts.of(Ring).serves:
                self._set_serving(name, served)
            if entry.state == "ACTIVE":
                self._write(name, "LEAVING")
        waits = (self._ring_keys.flush_time + self.settings_of(one).final_sleep for one in names)
        return max(waits, default=0.0)

    def end_leaving(self, names: Sequence[str]) -> None:
        """Note that the wait of `start_leaving` is over."""
        for name in names:
            self._set_serving(name, None)

    # --- helpers ----------------------------------------------------------------------------------

    def _set_serving(self, name: str, requests: tuple[Request, ...] | None) -> None:
        self._stream.emit(IngesterChanged(self._clock.now, name, requests))

    def _after(self, seconds: float, name: str, action: Callable[[], None]) -> None:
        """Schedule an action of a node's present process."""
        if (process := self._process_of(name)) is not None:
            self.pending += 1
            self._schedule(self._clock.now + seconds, partial(self._act, name, process, action))

    def _act(self, name: str, process: int, action: Callable[[], None]) -> None:
        self.pending -= 1
        if self._process_of(name) != process:
            return
        if self._is_paused(name):
            self._after(JOIN_POLL * 10, name, action)
        else:
            action()
