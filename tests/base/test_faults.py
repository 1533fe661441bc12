import contextlib
import json
import random
import re
import statistics

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from swimnomad.base import fault_table
from swimnomad.base.fault_json import EXAMPLE, fault_from_json, fault_to_json
from swimnomad.base.fault_table import FAULTS_MAX, Delivery, FaultTable
from swimnomad.base.faults import (
    SIMULATED_ONLY,
    Bandwidth,
    Burst,
    LinkFault,
    Transport,
    find_simulated_only,
)
from swimnomad.base.latency import DELAY_MAX, Latency
from swimnomad.errors import UsageError

DATA = b"\x00" * 64
TRAFFIC: tuple[tuple[Transport, bool], ...] = (
    ("udp", True),
    ("udp", False),
    ("tcp", True),
    ("tcp", False),
)


def table_of(*faults: LinkFault) -> FaultTable:
    table = FaultTable()
    for number, fault in enumerate(faults):
        table.set_fault(f"fault-{number}", fault)
    return table


def test_empty_table_delivers_immediately_without_using_rng() -> None:
    rng = random.Random(1)
    before = rng.getstate()
    assert FaultTable().deliveries("udp", True, "10.0.0.1", DATA, rng) == (Delivery(0.0, DATA),)
    assert rng.getstate() == before


def test_disabled_and_blocking_faults_do_not_use_rng() -> None:
    rng = random.Random(1)
    before = rng.getstate()
    constant = LinkFault(latency=Latency("constant", 0.25))
    assert table_of(constant).deliveries("udp", False, "10.0.0.1", DATA, rng) == (
        Delivery(0.25, DATA),
    )
    blocked = LinkFault(blocked=True, loss=0.5)
    assert table_of(blocked).deliveries("udp", False, "10.0.0.1", DATA, rng) == ()
    assert rng.getstate() == before


def test_fault_applies_only_to_its_hosts() -> None:
    table = table_of(LinkFault(hosts=("10.0.0.2", "::1"), blocked=True))
    assert table.blocks("udp", True, "10.0.0.2")
    assert table.blocks("tcp", False, "::1")
    assert not table.blocks("udp", True, "10.0.0.3")
    assert table.deliveries("udp", True, "10.0.0.2", DATA, random.Random(1)) == ()
    assert len(table.deliveries("udp", True, "10.0.0.3", DATA, random.Random(1))) == 1


def test_host_addresses_are_normalized() -> None:
    table = table_of(LinkFault(hosts=("::ffff:10.0.0.2", "0:0:0:0:0:0:0:1"), blocked=True))
    assert table.blocks("udp", True, "10.0.0.2")
    assert table.blocks("udp", True, "::1")


@pytest.mark.parametrize("direction", ["in", "out", "both"])
@pytest.mark.parametrize("transport", ["udp", "tcp", "both"])
def test_fault_applies_only_to_its_direction_and_transport(transport: str, direction: str) -> None:
    named = {"direction": direction, "transport": transport, "blocked": True}
    fault = fault_from_json(json.dumps(named).encode())
    table = table_of(fault)
    for kind, inbound in TRAFFIC:
        way = "in" if inbound else "out"
        expected = transport in (kind, "both") and direction in (way, "both")
        assert table.applies(kind, inbound) is expected
        assert table.blocks(kind, inbound, "10.0.0.9") is expected


def test_loss_rate_matches_configuration() -> None:
    table, rng = table_of(LinkFault(loss=0.2)), random.Random(7)
    lost = sum(not table.deliveries("udp", True, "h", DATA, rng) for _ in range(20_000))
    assert 3_800 < lost < 4_200


def test_duplicates_are_delayed_independently() -> None:
    fault = LinkFault(duplicate=1.0, latency=Latency("uniform", 0.1, 0.2))
    first, second = table_of(fault).deliveries("udp", True, "h", DATA, random.Random(3))
    assert first.data == second.data == DATA
    assert first.delay != second.delay


def test_reordering_is_bounded_by_reorder_delay() -> None:
    table, rng = table_of(LinkFault(reorder=0.5, reorder_delay=0.3)), random.Random(3)
    delays = [table.deliveries("udp", True, "h", DATA, rng)[0].delay for _ in range(1000)]
    assert 400 < sum(delay > 0 for delay in delays) < 600
    assert max(delays) <= 0.3


def test_corruption_flips_one_bit() -> None:
    table, rng = table_of(LinkFault(corrupt=1.0)), random.Random(3)
    for _ in range(50):
        (damaged,) = table.deliveries("udp", True, "h", DATA, rng)
        difference = int.from_bytes(damaged.data, "big") ^ int.from_bytes(DATA, "big")
        assert len(damaged.data) == len(DATA)
        assert difference.bit_count() == 1


def test_corrupting_an_empty_datagram_leaves_it_empty() -> None:
    assert table_of(LinkFault(corrupt=1.0)).deliveries("udp", True, "h", b"", random.Random(1)) == (
        Delivery(0.0, b""),
    )


def test_streams_are_affected_only_by_blocking_and_latency() -> None:
    fault = LinkFault(
        loss=1.0, duplicate=1.0, reorder=1.0, corrupt=1.0, latency=Latency("constant", 0.5)
    )
    assert table_of(fault).deliveries("tcp", True, "h", DATA, random.Random(1)) == (
        Delivery(0.5, DATA),
    )


def test_delays_from_multiple_faults_are_summed() -> None:
    table = table_of(
        LinkFault(latency=Latency("constant", 0.5)), LinkFault(latency=Latency("constant", 0.25))
    )
    assert table.deliveries("udp", True, "h", DATA, random.Random(1))[0].delay == 0.75


def test_faults_can_be_replaced_and_cleared() -> None:
    table = FaultTable()
    table.set_fault("one", LinkFault(loss=0.5))
    table.set_fault("two", LinkFault(corrupt=0.5))
    table.set_fault("one", LinkFault(loss=1.0))
    assert list(table.list_faults()) == ["one", "two"]
    assert table.deliveries("udp", True, "h", DATA, random.Random(1)) == ()
    assert table.clear_faults("one") == 1
    assert table.clear_faults("one") == 0
    assert table.clear_faults() == 1
    assert not table.applies("udp", True)


def test_table_size_and_name_length_are_limited(monkeypatch: pytest.MonkeyPatch) -> None:
    assert FAULTS_MAX == 1024
    monkeypatch.setattr("swimnomad.base.fault_table.FAULTS_MAX", 8)
    table = FaultTable()
    for number in range(8):
        table.set_fault(f"{number}", LinkFault(blocked=True, hosts=("10.0.0.1",)))
    with pytest.raises(UsageError, match="at most 8"):
        table.set_fault("one more", LinkFault())
    table.set_fault("0", LinkFault())  # replacing is allowed
    for name in ("", "x" * 129):
        with pytest.raises(UsageError, match="1 to 128 characters"):
            table.set_fault(name, LinkFault())


@pytest.mark.parametrize(
    ("latency", "mean"),
    [
        (Latency("constant", 0.1), 0.1),
        (Latency("uniform", 0.1, 0.3), 0.2),
        (Latency("normal", 0.5, 0.05), 0.5),
        (Latency("lognormal", 0.1, 0.5), 0.1 * 2.718281828 ** (0.5**2 / 2)),
        (Latency("pareto", 0.1, 4.0), 0.1 * 4 / 3),
    ],
)
def test_latency_samples_match_configured_mean(latency: Latency, mean: float) -> None:
    latency.validate()
    rng = random.Random(5)
    drawn = statistics.fmean(latency.sample(rng) for _ in range(20_000))
    assert drawn == pytest.approx(mean, rel=0.02)


def test_delays_stay_between_zero_and_limit() -> None:
    rng = random.Random(5)
    assert min(Latency("normal", 0.0, 1.0).sample(rng) for _ in range(100)) == 0.0
    assert max(Latency("pareto", 3600.0, 0.1).sample(rng) for _ in range(100)) == DELAY_MAX


@pytest.mark.parametrize(
    ("text", "complaint"),
    [
        ('{"loss": 1.5}', "loss must be 0 to 1, got 1.5"),
        ('{"corrupt": -0.1}', "corrupt must be 0 to 1"),
        ('{"hosts": ["nowhere"]}', "hosts: 'nowhere' is not an IP address"),
        ('{"direction": "up"}', r"\$\.direction"),
        ('{"loss": "much"}', r"Expected `float`, got `str` - at `\$\.loss`"),
        ('{"los": 0.5}', "unknown field los: expected one of hosts, direction, transport"),
        ('{"latency": {"mean": 1}}', "unknown field latency.mean: expected one of kind, a, b"),
        ('{"latency": {"kind": "uniform", "a": 2, "b": 1}}', "latency.b must be 2 to 3600"),
        ('{"latency": {"kind": "pareto", "a": 2}}', "latency.b must be 0.1 to 1000"),
        ('{"latency": {"kind": "constant", "a": 2, "b": 1}}', "latency.b must be omitted"),
        ('{"latency": {"a": 1e9}}', "latency.a must be 0 to 3600"),
        ('{"reorder_delay": -1}', "reorder_delay must be 0 to 3600"),
        ("[]", "invalid link fault"),
        ("{", "invalid link fault"),
        (
            " \n",
            re.escape(f"invalid link fault: the input is empty; expected JSON such as {EXAMPLE}"),
        ),
        ("loss=0.2", re.escape(f"; expected JSON such as {EXAMPLE}")),
        ('{"Loss": 0.2}', "did you mean 'loss'"),
        ('{"latency": {"valeus": [1]}}', "did you mean 'values'"),
        ('{"loss": NaN}', "invalid link fault"),
        ('{"hosts": "10.0.0.1"}', r"\$\.hosts"),
    ],
)
def test_invalid_fault_error_names_the_field(text: str, complaint: str) -> None:
    with pytest.raises(UsageError, match=complaint):
        fault_from_json(text.encode())


def test_example_fault_is_valid() -> None:
    for data in (EXAMPLE.encode(), EXAMPLE.encode("utf-16"), EXAMPLE.encode("utf-8-sig")):
        fault = fault_from_json(data)
        assert fault == LinkFault(hosts=("127.0.0.2",), loss=0.2, latency=Latency(a=0.05))


def test_non_utf8_bytes_are_rejected() -> None:
    with pytest.raises(UsageError, match="invalid link fault"):
        fault_from_json(b'{"hosts": ["\xff"]}')
    with pytest.raises(UsageError, match="invalid link fault"):
        fault_from_json(b"[" * 100_000)


FAULTS = st.builds(
    LinkFault,
    hosts=st.lists(st.ip_addresses().map(str), max_size=3).map(tuple),
    direction=st.sampled_from(["in", "out", "both"]),
    transport=st.sampled_from(["udp", "tcp", "both"]),
    blocked=st.booleans(),
    loss=st.floats(0, 1),
    latency=st.none()
    | st.builds(Latency, st.just("uniform"), st.floats(0, 1), st.floats(1, 2))
    | st.builds(Latency, st.just("pareto"), st.floats(0, 1), st.floats(0.1, 9)),
    duplicate=st.floats(0, 1),
    reorder=st.floats(0, 1),
    corrupt=st.floats(0, 1),
)


@given(FAULTS)
@settings(max_examples=20)
def test_fault_json_round_trip(fault: LinkFault) -> None:
    assert fault_from_json(fault_to_json(fault)) == fault


@given(st.lists(FAULTS, max_size=4), st.binary(max_size=40), st.integers())
@settings(max_examples=20)
def test_verdict_is_deterministic_for_table_bytes_and_seed(
    faults: list[LinkFault], data: bytes, seed: int
) -> None:
    table, same_table = table_of(*faults), table_of(*faults)
    for transport, inbound in TRAFFIC:
        verdict = table.deliveries(transport, inbound, "h", data, random.Random(seed))
        assert verdict == same_table.deliveries(transport, inbound, "h", data, random.Random(seed))
        assert all(0 <= one.delay <= DELAY_MAX for one in verdict)
        assert all(len(one.data) == len(data) for one in verdict)
        if transport == "tcp":
            assert len(verdict) <= 1


@given(st.binary(max_size=60))
@settings(max_examples=20)
def test_arbitrary_bytes_parse_or_raise_usage_error(data: bytes) -> None:
    with contextlib.suppress(UsageError):
        fault_from_json(data).validate()


# --- bursts, bandwidth, MTU, traces ---------------------------------------------------------------


def losses(table: FaultTable, remote: str, count: int, rng: random.Random) -> list[bool]:
    return [not table.deliveries("udp", False, remote, DATA, rng) for _ in range(count)]


def test_link_state_is_per_host_unless_shared() -> None:
    """A permanent loss burst affects one host, or all hosts on a shared link."""
    for shared in (False, True):
        rng = random.Random(2)
        fault = LinkFault(burst=Burst(enter=0.5, leave=0.0), shared=shared)
        table = table_of(fault)
        while not all(losses(table, "10.0.0.1", 1, rng)):
            pass
        always = random.Random(1)
        always.random = lambda: 0.9  # type: ignore[method-assign]  # no line enters a burst
        assert losses(table, "10.0.0.1", 1, always) == [True]
        assert losses(table, "10.0.0.2", 1, always) == [shared]


def test_burst_continues_when_another_fault_changes() -> None:
    table = table_of(LinkFault(burst=Burst(enter=1.0, leave=0.0)))
    rng = random.Random(1)
    assert all(losses(table, "10.0.0.1", 5, rng))
    table.set_fault("other", LinkFault(direction="in", loss=0.5))
    line = table._known["fault-0"].line(False, "10.0.0.1")
    assert line._is_bad
    table.set_fault("fault-0", LinkFault(burst=Burst(enter=0.0, leave=0.0)))
    assert not any(losses(table, "10.0.0.1", 5, rng))


def test_bandwidth_limit_needs_clock_and_can_be_shared() -> None:
    rng = random.Random(1)
    slow = LinkFault(bandwidth=Bandwidth(64.0, queue_bytes=64), shared=True)
    table = table_of(slow)
    assert table.deliveries("udp", False, "10.0.0.1", DATA, rng) == (Delivery(0.0, DATA),)
    delays = [
        [one.delay for one in table.deliveries("udp", False, f"10.0.0.{host}", DATA, rng, 5.0)]
        for host in (1, 2, 3)
    ]
    assert delays == [[1.0], [2.0], []]
    assert table.deliveries("tcp", False, "10.0.0.4", DATA, rng, 5.0)[0].delay == 3.0
    assert table.deliveries("udp", True, "10.0.0.1", DATA, rng, 5.0)[0].delay == 1.0
    assert find_simulated_only(slow).keys() == {"bandwidth"}
    assert find_simulated_only(LinkFault(mtu=500, burst=Burst(0.1, 0.1))) == {}
    assert set(SIMULATED_ONLY) <= set(LinkFault.__struct_fields__)


def test_mtu_drops_oversized_datagrams_but_not_streams() -> None:
    rng = random.Random(1)
    table = table_of(LinkFault(mtu=92))
    assert table.deliveries("udp", False, "10.0.0.1", DATA, rng)
    assert not table.deliveries("udp", False, "10.0.0.1", DATA + b"x", rng)
    assert not table.deliveries("udp", False, "fd00::1", DATA, rng)
    assert table.deliveries("tcp", False, "10.0.0.1", bytes(9999), rng)


def test_trace_is_replayed_per_host_in_order_or_shuffled() -> None:
    rng = random.Random(1)
    trace = Latency("trace", values=(0.1, 0.2, 0.3))
    table = table_of(LinkFault(latency=trace))

    def delays(host: str, count: int) -> list[float]:
        return [table.deliveries("udp", False, host, DATA, rng)[0].delay for _ in range(count)]

    assert delays("10.0.0.1", 4) == [0.1, 0.2, 0.3, 0.1]
    assert delays("10.0.0.2", 2) == [0.1, 0.2]
    table = table_of(LinkFault(latency=Latency("trace", values=(0.1, 0.2, 0.3), shuffled=True)))
    assert {round(one, 1) for one in delays("10.0.0.1", 60)} == {0.1, 0.2, 0.3}


def test_hosts_over_limit_share_link_state(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(fault_table, "LINES_MAX", 2)
    table = table_of(LinkFault(burst=Burst(0.5, 0.5)))
    for number in range(50):
        table.deliveries("udp", False, f"10.0.0.{number}", DATA, random.Random(1))
    assert len(table._known["fault-0"]._lines) == 3


@pytest.mark.parametrize(
    ("value", "problem"),
    [
        ({"burst": {"enter": 2, "leave": 0}}, "burst.enter must be 0 to 1, got 2"),
        ({"burst": {"entre": 1}}, "unknown field burst.entre: expected one of enter, leave"),
        ({"burst": {"enter": 1}}, "leave"),
        ({"bandwidth": {"rate": 0}}, "bandwidth.rate must be 1 to 1e"),
        ({"bandwidth": {"rate": 10, "queue_bytes": -1}}, "bandwidth.queue_bytes must be 0 to"),
        (
            {"bandwidth": {"bps": 1}},
            "unknown field bandwidth.bps: expected one of rate, queue_bytes",
        ),
        ({"mtu": 20}, "mtu must be 68 to 65575, got 20"),
        ({"latency": {"kind": "trace"}}, "latency.values must have 1 to"),
        ({"latency": {"kind": "trace", "a": 1, "values": [1]}}, "latency.a and b must be omitted"),
        ({"latency": {"values": [1]}}, "latency.values and shuffled must be omitted"),
    ],
)
def test_invalid_link_setting_error_names_the_field(value: object, problem: str) -> None:
    with pytest.raises(UsageError, match=problem):
        fault_from_json(json.dumps(value).encode())


def test_fully_populated_fault_json_round_trip() -> None:
    fault = LinkFault(
        burst=Burst(0.1, 0.2, 0.9, 0.01),
        bandwidth=Bandwidth(1000.0, 5),
        mtu=1500,
        shared=True,
        latency=Latency("trace", values=(0.1,), shuffled=True),
    )
    assert fault_from_json(fault_to_json(fault)) == fault
