"""Latency and packet loss between hosts match the network description."""

import pytest

from tests.scenario.hosts_ping import measure

NETWORK = """
cluster: {nodes: 2}
network: {latency: {quantiles: {0%: 20ms, 50%: 30ms, 100%: 60ms}}, loss: 10%}
expect: [{converged: }]
"""


@pytest.mark.live
@pytest.mark.needs("namespaces", "tun", "ip", "nft")
def test_measured_rtt_and_loss_match_the_network_description() -> None:
    count = 500
    trips = measure(NETWORK, count)
    # Round-trip loss is 1 - 0.9²; the tolerance is five standard deviations.
    assert len(trips) / count == pytest.approx(0.81, abs=0.09)
    assert 0.04 <= trips[0] < 0.05
    # Each one-way delay has a median of 30 ms; the median of their sum is 69 ms.
    assert trips[len(trips) // 2] == pytest.approx(0.069, abs=0.01)
    assert trips[-1] < 0.2
