"""Serf metrics."""

from collections import defaultdict

from swimnomad.protocol.serf.context import COUNTED_NAME_MAX, COUNTERS_MAX
from tests.protocol.serf.helpers import Host, Net, serf_config


def pair(net: Net) -> tuple[Host, Host]:
    a, b = (net.add(serf_config(name, coordinates=True)) for name in "ab")
    b.join(a)
    net.run(2.0)
    return a, b


def test_events_and_queries_are_counted_in_total_and_by_name() -> None:
    net = Net()
    a, b = pair(net)
    for name in ("deploy", "deploy", "reload"):
        a.user_event(name, name.encode())
        net.run(0.5)
    a.query("uptime", wants_acks=True)
    for host in (a, b):
        counters = host.node.counters
        assert (counters["events"], counters["events.deploy"]) == (3, 2)
        assert counters["queries"] == counters["queries.uptime"] == 1
    assert a.node.counters["query_acks"] == 2
    assert "query_acks" not in b.node.counters


def test_per_name_counters_are_bounded() -> None:
    a = Net().add(serf_config("a"))
    a.user_event("x" * (COUNTED_NAME_MAX + 1))
    for number in range(2 * COUNTERS_MAX):
        a.user_event(f"event-{number}")
    assert a.node.counters["events"] == 2 * COUNTERS_MAX + 1
    assert len(a.node.counters) == COUNTERS_MAX


def test_message_sizes_and_coordinate_adjustments_are_sampled() -> None:
    net = Net()
    a, _ = pair(net)
    samples: defaultdict[str, list[float]] = defaultdict(list)
    a.node.set_sample_listener(lambda name, value: samples[name].append(value))
    a.user_event("deploy", b"payload")
    net.run(40.0)
    assert 13 < min(samples["serf.msgs.sent"]) < 100  # name, payload and encoding overhead
    assert samples["serf.msgs.received"]
    assert max(samples["serf.coordinate.adjustment-ms"]) < 100
    assert min(samples["memberlist.probeNode"]) > 0
    assert max(samples["memberlist.size.remote"]) > 50
    assert a.node.swim.state_bytes > 50
