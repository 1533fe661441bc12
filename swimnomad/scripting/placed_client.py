"""Gives the client of `Cluster.http` a place in the cluster's network.

The client applies the faults of its path itself, because its real packets come from outside the
cluster. So a place means the same on simulated nodes, processes and containers.
"""

import math
import random
from collections.abc import Callable
from functools import partial

import httpx

from swimnomad.base.fault_table import RETRANSMISSION_TIMEOUT, FaultTable
from swimnomad.base.faults import LinkFault
from swimnomad.scenario.running.paths import Faults
from swimnomad.scenario.steps.base.step import STEP_TIMEOUT
from swimnomad.scripting.http import Body


class _Way:
    """One direction of a path, which keeps the state of its loss bursts."""

    def __init__(self, rng: random.Random) -> None:
        self._rng, self._table = rng, FaultTable()
        self._faults: tuple[LinkFault, ...] = ()

    def delay(self, faults: Faults) -> float:
        """Return the seconds that a TCP segment takes, which are infinite if it is blocked."""
        if faults != self._faults:
            self._faults, self._table = faults, FaultTable()
            for number, fault in enumerate(faults):
                self._table.set_fault(str(number), fault)
        if self._table.blocks("tcp", True, ""):
            return math.inf
        return sum(one.delay for one in self._table.deliveries("tcp", True, "", b"", self._rng))


class PlacedTransport(httpx.BaseTransport):
    """Adds the delays and blocks of a path to each request of another transport.

    Args:
        inner: The transport that reaches the nodes.
        path_to: Returns the current faults on the way to a URL's host, and on the way back.
        now: Returns the run's time.
        sleep: Lets some seconds of the run pass.
        rng: Samples delays and losses.
    """

    def __init__(
        self,
        inner: httpx.BaseTransport,
        path_to: Callable[[str], tuple[Faults, Faults]],
        now: Callable[[], float],
        sleep: Callable[[float], None],
        rng: random.Random,
    ) -> None:
        self._inner, self._path_to, self._now, self._sleep = inner, path_to, now, sleep
        self._there, self._back = _Way(rng), _Way(rng)

    def handle_request(self, request: httpx.Request) -> httpx.Response:
        host, timeouts = request.url.host, request.extensions["timeout"]
        connected_by = self._deadline(timeouts["connect"])
        self._wait(partial(self._round_trip, host), connected_by, httpx.ConnectTimeout)
        answered_by = self._deadline(timeouts["read"])
        self._wait(partial(self._delay_there, host), answered_by, httpx.ReadTimeout)
        response = self._inner.handle_request(request)
        try:
            self._wait(partial(self._delay_back, host), answered_by, httpx.ReadTimeout)
        except BaseException:
            response.close()
            raise
        assert isinstance(response.stream, httpx.SyncByteStream)
        response.stream = Body(response.stream, partial(self._read, host, timeouts["read"]))
        return response

    def close(self) -> None:
        self._inner.close()

    def _read[T](self, host: str, timeout: float | None, read: Callable[[], T]) -> T:
        """Return the next part of a body, unless a fault has blocked the way back by then."""

        def delay() -> float:
            # The parts follow the headers, so the latency has passed already.
            return math.inf if self._delay_back(host) == math.inf else 0.0

        deadline = self._deadline(timeout)
        if part := read():
            self._wait(delay, deadline, httpx.ReadTimeout)
        return part

    def _delay_there(self, host: str) -> float:
        return self._there.delay(self._path_to(host)[0])

    def _delay_back(self, host: str) -> float:
        return self._back.delay(self._path_to(host)[1])

    def _round_trip(self, host: str) -> float:
        there, back = self._path_to(host)
        return self._there.delay(there) + self._back.delay(back)

    def _deadline(self, timeout: float | None) -> float:
        # Without a timeout, a request across a partition would wait for ever.
        return self._now() + (STEP_TIMEOUT if timeout is None else timeout)

    def _wait(
        self, sample: Callable[[], float], deadline: float, error: type[httpx.TimeoutException]
    ) -> None:
        """Wait until a segment has arrived. While it is blocked, retransmit it as TCP does."""
        backoff = RETRANSMISSION_TIMEOUT
        while (delay := sample()) == math.inf and self._now() + backoff < deadline:
            self._sleep(backoff)
            backoff *= 2
        if delay:
            left = max(deadline - self._now(), 0.0)
            self._sleep(min(delay, left))
            if delay > left:
                raise error("timed out on the way through the cluster's network")
