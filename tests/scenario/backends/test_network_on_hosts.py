"""Whether packets between hosts take as long, and are lost as often, as a description says."""

from __future__ import annotations

import pytest

from tests.scenario.hosts_ping import measure

NETWORK = """
cluster: {nodes: 2}
network: {latency: {quantiles: {0%: 20ms, 50%: 30ms, 100%: 60ms}}, loss: 10%}
expect: [{converged: }]
"""


@pytest.mark.live
@pytest.mark.needs("namespaces", "tun", "ip", "nft")
def test_round_trips_and_losses_on_hosts_are_as_described() -> None:
    count = 500
    trips = measure(NETWORK, count)
    # Both ways: 1 - 0.9², with five standard deviations.
    assert len(trips) / count == pytest.approx(0.81, abs=0.09)
    assert 0.04 <= trips[0] < 0.05
    # The sum of two delays, of which half are up to 30 ms, has its median at 69 ms.
    assert trips[len(trips) // 2] == pytest.approx(0.069, abs=0.01)
    assert trips[-1] < 0.2
