"""What Linux does on a TCP connection whose peer has become silent.

`StreamNetwork` delivers segments, and retries while their own direction is blocked. This module
adds what depends on acknowledgements: the congestion window, keepalive and the user timeout.

Source: tcp(7), and RFC 6928 for the initial window.
"""

import math
from collections import deque
from collections.abc import Callable
from functools import partial

from swimnomad.base.fault_table import RETRANSMISSION_TIMEOUT
from swimnomad.features.apps.sim.net.messages import WINDOW_STEP_BYTES, TcpTimeouts
from swimnomad.sim.streams import (
    SEGMENT_ATTEMPTS_MAX,
    SEGMENT_WAIT_MAX,
    Segment,
    StreamEnd,
    StreamNetwork,
)

CONGESTION_WINDOW_BYTES = 10 * 1448
"""Data that is sent without any acknowledgement."""
RECEIVE_WINDOW_BYTES = 2 * WINDOW_STEP_BYTES
"""Unread data at which the receiver stops accepting more."""
TIMER_SLACK = 1 + 1 / 64
"""The factor by which Linux's timer wheel typically stretches a long wait."""
TIMED_OUT, RESET = "connection timed out", "connection reset by peer"


class Connection:
    """One end of an application's connection.

    Attributes:
        has_peer_ended: Whether end-of-stream or an error has arrived.
    """

    def __init__(self, route: StreamNetwork, end: StreamEnd) -> None:
        self.route, self.end = route, end
        self.has_peer_ended = False
        self._schedule = route.network.schedule
        self._timeouts = TcpTimeouts()
        self._heard_at = self._schedule.now
        self._unacknowledged_since = math.inf
        self._unacknowledged_bytes = 0
        self._held: deque[Callable[[], None]] = deque()
        """What is sent when acknowledgements arrive again."""
        self._unread_bytes = 0
        self._window_closed_since = math.inf
        self._keepalive_timer = 0

    def write(self, data: bytes) -> None:
        """Send data, or as much of it as the congestion window allows."""
        self._unread_bytes += len(data)
        if self._unread_bytes > RECEIVE_WINDOW_BYTES and self._window_closed_since == math.inf:
            self._window_closed_since = self._schedule.now
            self._arm_user_timeout()
        if self._unacknowledged_since == math.inf:
            if not self._is_cut_off():
                self.route.write(self.end, data)
                return
            self._unacknowledged_since, self._unacknowledged_bytes = self._schedule.now, 0
            self._schedule.at(self._schedule.now + RETRANSMISSION_TIMEOUT, self._retransmit, 1)
            self._arm_user_timeout()
        room = max(CONGESTION_WINDOW_BYTES - self._unacknowledged_bytes, 0)
        self._unacknowledged_bytes += len(data)
        self.route.write(self.end, data[:room])
        if data[room:]:
            self._held.append(partial(self.route.write, self.end, data[room:]))

    def open_window(self) -> None:
        self.route.signal(self.end, Segment.WINDOW)

    def end_writing(self) -> None:
        self._after_held_data(partial(self.route.signal, self.end, Segment.END))

    def close(self, *, is_reset: bool) -> None:
        """Close the connection. Unless that is a reset, its data is still sent."""
        if is_reset:
            self.route.abandon(self.end.host)
        else:
            self._after_held_data(self._close_gracefully)

    def note_arrival(self, *, opens_window: bool) -> None:
        """Record that a segment has arrived from the peer."""
        self._heard_at = self._schedule.now
        if opens_window:
            self._unread_bytes -= WINDOW_STEP_BYTES
            self._window_closed_since = math.inf
            if self._unread_bytes > RECEIVE_WINDOW_BYTES:
                self._window_closed_since = self._schedule.now
                self._arm_user_timeout()

    def set_timeouts(self, timeouts: TcpTimeouts) -> None:
        self._timeouts = timeouts
        self._keepalive_timer += 1
        if timeouts.keepalive_idle:
            self._probe_at(self._heard_at + timeouts.keepalive_idle, 0)
        self._arm_user_timeout()

    def _close_gracefully(self) -> None:
        if not self.end.is_closed:
            self.route.close(self.end)

    def _after_held_data(self, send: Callable[[], None]) -> None:
        if self._held:
            self._held.append(send)
        else:
            send()

    def _is_cut_off(self) -> bool:
        """Return whether a segment or its acknowledgement would be dropped now."""
        if self.end.peer is None:
            return False
        own, peer = self.end.host, self.end.peer.host
        if not (own.faults.has_effect or peer.faults.has_effect):
            return False
        blocks = self.route.network.blocks_stream
        return blocks(own, peer, peer.address) or blocks(peer, own, own.address)

    def _retransmit(self, attempt: int) -> None:
        if self.end.is_closed:
            return
        if not self._is_cut_off():
            self._unacknowledged_since = math.inf
            while self._held:
                self._held.popleft()()
        elif attempt >= SEGMENT_ATTEMPTS_MAX and not self._timeouts.user_timeout:
            self.route.fail(self.end, TIMED_OUT)
        else:
            wait = RETRANSMISSION_TIMEOUT * 2.0 ** min(attempt, SEGMENT_ATTEMPTS_MAX)
            next_time = self._schedule.now + min(wait, SEGMENT_WAIT_MAX)
            self._schedule.at(next_time, self._retransmit, attempt + 1)

    def _user_deadline(self) -> float:
        """Return the time at which the user timeout ends the connection, if nothing changes."""
        connecting_since = self._heard_at if self.end.peer is None else math.inf
        since = min(connecting_since, self._unacknowledged_since, self._window_closed_since)
        return since + (self._timeouts.user_timeout or math.inf)

    def _arm_user_timeout(self) -> None:
        if (deadline := self._user_deadline()) < math.inf:
            self._schedule.at(max(deadline, self._schedule.now), self._check_user_timeout)

    def _check_user_timeout(self) -> None:
        if self._user_deadline() <= self._schedule.now:
            self.route.fail(self.end, TIMED_OUT)

    def _probe_at(self, time: float, unanswered: int) -> None:
        now = self._schedule.now
        self._schedule.at(
            now + max(time - now, 0) * TIMER_SLACK, self._probe, self._keepalive_timer, unanswered
        )

    def _probe(self, timer: int, unanswered: int) -> None:
        """Send a keepalive probe if the connection is idle, or give up after the last one."""
        now, timeouts, peer = self._schedule.now, self._timeouts, self.end.peer
        if timer != self._keepalive_timer or self.end.is_closed:
            return
        if timeouts.user_timeout:
            gives_up = unanswered > 0 and now >= self._heard_at + timeouts.user_timeout
        else:
            gives_up = unanswered >= timeouts.keepalive_probes
        if peer is None or self._unacknowledged_since < math.inf:
            self._probe_at(now + timeouts.keepalive_idle, 0)
        elif now < self._heard_at + timeouts.keepalive_idle:
            self._probe_at(self._heard_at + timeouts.keepalive_idle, 0)
        elif gives_up:
            self.route.fail(self.end, TIMED_OUT)
        elif self._is_cut_off():
            self._probe_at(now + timeouts.keepalive_interval, unanswered + 1)
        elif peer.is_closed:
            self.route.fail(self.end, RESET)
        else:
            self._heard_at = now
            self._probe_at(now + timeouts.keepalive_idle, 0)
