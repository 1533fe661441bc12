"""The measurement of a real agent's message processing time."""

import pytest

from reproduce.reading import ping, real_agent, suspicion

pytestmark = pytest.mark.needs("serf")


def test_real_agent_processing_time_grows_with_queue_length() -> None:
    with real_agent() as agent:
        few, many = (min(agent.read_after_stop(n, ping) for _ in range(3)) for n in (10, 150))
        gossip = min(agent.read_after_stop(150, suspicion) for _ in range(3))
    assert 0 < few < many
    assert 0 < gossip < many
