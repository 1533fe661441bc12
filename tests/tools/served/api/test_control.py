"""A command for many nodes completes on a simulator that has no CPU time to spare."""

from itertools import count

import msgspec
import pytest
import trio

from swimnomad.clusters.attached_node import AttachedNode
from swimnomad.clusters.ledger import Ledger
from swimnomad.clusters.places.local.simulated import SimulatedPlace
from swimnomad.live.cluster.control import REPLY_TIME
from swimnomad.products.program import OWN_AGENT
from swimnomad.tools.served.__main__ import Control

NAMES = [f"s{number}" for number in range(1, 1001)]
TURN_SECONDS = 0.1
"""Time that the simulation and the logs take in each turn of the event loop."""


class BusyCluster:
    def __init__(self, clock, signal_seconds):
        self.clock, self.signal_seconds = clock, signal_seconds
        self.paused = []
        self.turn = 0

    def pause(self, name):
        self.paused.append((name, self.turn))
        self.clock.jump(self.signal_seconds)

    async def simulate(self):
        for turn in count(1):
            self.turn = turn
            self.clock.jump(TURN_SECONDS)
            await trio.lowlevel.checkpoint()


class DirectClient(SimulatedPlace):
    """Passes each command to the simulator without HTTP, and records how long it took."""

    def __init__(self, cluster):
        self.cluster, self.reply_times = cluster, []
        self.ledger = Ledger(None, [])

    def _send(self, command):
        return msgspec.json.encode(trio.run(self._execute, command, clock=self.cluster.clock))

    async def _execute(self, command):
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self.cluster.simulate)
            start = trio.current_time()
            reply = await Control(self.cluster, None, None)._execute(command)
            self.reply_times.append(trio.current_time() - start)
            nursery.cancel_scope.cancel()
        return reply


@pytest.mark.parametrize("signal_seconds", [0.0005, 0.004, 0.5])
def test_each_signal_is_sent_once_and_no_request_times_out(mock_clock, signal_seconds):
    cluster = BusyCluster(mock_clock, signal_seconds)
    client = DirectClient(cluster)

    async def pause_all():
        for name in NAMES:
            await client.pause(AttachedNode(name, "", OWN_AGENT))

    with client.simultaneously():
        trio.run(pause_all)
    names, turns = zip(*cluster.paused, strict=True)
    assert list(names) == NAMES
    assert max(client.reply_times) < REPLY_TIME / 2
    assert sum(client.reply_times) < 6 * signal_seconds * len(NAMES)
    assert len(set(turns)) > 1, "real peers need the simulation to continue"
