"""Descriptions from the output of `ping`: what three systems print, and what networks do."""

from __future__ import annotations

import random

import pytest

from swimnomad.base.faults import Latency
from swimnomad.errors import UsageError
from swimnomad.tools.measure.losses import study_pings
from swimnomad.tools.measure.ping import PingRun, read_pings

IPUTILS = """\
PING db (10.0.0.2) 56(84) bytes of data.
[1797967398.504235] 64 bytes from db (10.0.0.2): icmp_seq=1 ttl=64 time=0.400 ms
[1797967398.704719] 64 bytes from db (10.0.0.2): icmp_seq=2 ttl=64 time=0.200 ms
[1797967398.704919] 64 bytes from db (10.0.0.2): icmp_seq=2 ttl=64 time=0.400 ms (DUP!)
[1797967399.319658] no answer yet for icmp_seq=3
From 10.0.0.1 icmp_seq=3 Destination Host Unreachable
[1797967399.104235] 64 bytes from db (10.0.0.2): icmp_seq=4 ttl=64 time=1 ms

--- db ping statistics ---
6 packets transmitted, 3 received, +1 duplicates, +1 errors, 50% packet loss, time 1000ms
rtt min/avg/max/mdev = 0.200/0.533/1.000/0.340 ms
"""
BUSYBOX = """\
PING 10.0.0.2 (10.0.0.2): 56 data bytes
64 bytes from 10.0.0.2: seq=0 ttl=64 time=2.236 ms
64 bytes from 10.0.0.2: seq=2 ttl=64 time=0.044 ms

--- 10.0.0.2 ping statistics ---
3 packets transmitted, 2 packets received, 33% packet loss
round-trip min/avg/max = 0.044/1.140/2.236 ms
"""
MACOS = """\
PING 10.0.0.2 (10.0.0.2): 56 data bytes
64 bytes from 10.0.0.2: icmp_seq=0 ttl=57 time=12.345 ms
Request timeout for icmp_seq 1
64 bytes from 10.0.0.2: icmp_seq=2 ttl=57 time=11.000 ms
^C
--- 10.0.0.2 ping statistics ---
3 packets transmitted, 2 packets received, 33.3% packet loss
round-trip min/avg/max/stddev = 11.000/11.673/12.345/0.673 ms
"""
IPV6 = """\
PING ::1(::1) 56 data bytes
64 bytes from ::1: icmp_seq=1 ttl=64 time=0.033 ms
"""
GERMAN = """\
PING db (10.0.0.2) 56(84) Bytes an Daten.
64 Bytes von db (10.0.0.2): icmp_seq=1 ttl=64 Zeit=0,400 ms

--- db Ping-Statistiken ---
2 Pakete übertragen, 1 empfangen, 50% Paketverlust, Zeit 1001ms
"""


@pytest.mark.parametrize(
    ("text", "run"),
    [
        (IPUTILS, PingRun("db", ((1, 0.0004), (2, 0.0002), (4, 0.001)), 6, 0.2)),
        (BUSYBOX, PingRun("10.0.0.2", ((1, 0.002236), (3, 0.000044)), 3, None)),
        (MACOS, PingRun("10.0.0.2", ((1, 0.012345), (3, 0.011)), 3, None)),
        (IPV6, PingRun("::1", ((1, 0.000033),), 1, None)),
        (GERMAN, PingRun("db", ((1, 0.0004),), 2, 1.001)),
    ],
    ids=["iputils", "busybox", "macos", "ipv6", "german"],
)
def test_the_output_of_ping_is_read(text: str, run: PingRun) -> None:
    [found] = read_pings(text, "ping.txt")
    assert found == PingRun(run.target, found.answers, run.sent, run.interval)
    assert [number for number, _ in found.answers] == [number for number, _ in run.answers]
    assert [trip for _, trip in found.answers] == pytest.approx([trip for _, trip in run.answers])


def test_runs_in_one_file_may_follow_each_other_or_go_on_side_by_side() -> None:
    other = BUSYBOX.replace("10.0.0.2", "10.0.0.9")
    assert [run.sent for run in read_pings(BUSYBOX + other + MACOS, "")] == [3, 3, 3]
    lines = zip(BUSYBOX.split("\n"), other.split("\n"), strict=True)
    mixed = "\n".join(line for pair in lines for line in pair)
    assert [run.answers for run in read_pings(mixed, "")] == [
        run.answers for run in read_pings(BUSYBOX + other, "")
    ]


def test_of_an_output_without_its_beginning_nothing_is_taken_for_lost() -> None:
    lines = IPUTILS.split("\n")[2:]
    [run] = read_pings("\n".join(lines).replace("icmp_seq=", "icmp_seq=70"), "")
    assert ([number for number, _ in run.answers], run.sent) == ([1, 3], 3)


def test_numbers_begin_again_after_65535() -> None:
    line = "64 bytes from 10.0.0.2: icmp_seq={} ttl=64 time=1 ms"
    numbers = [65_534, 0, 65_535, 1, 2]
    [run] = read_pings("\n".join(map(line.format, numbers)), "")
    assert [number - run.answers[0][0] for number, _ in run.answers] == [0, 1, 2, 3, 4]


@pytest.mark.parametrize(
    ("text", "complaint"),
    [
        ("", "no ping output found"),
        ("hello\nworld 5 ms\n", "no ping output found"),
        (
            "PING db (10.0.0.2) 56(84) bytes of data.\n\n--- db ping statistics ---\n"
            "5 packets transmitted, 0 received, 100% packet loss, time 4081ms\n",
            r"no ping replies found \(5 sent to db\)",
        ),
        (
            "PING db (10.0.0.2) 56(84) bytes of data.\n\n--- db ping statistics ---\n"
            "5 packets transmitted, 5 received, 0% packet loss, time 4081ms\n",
            "only the ping summary was found; run ping without -q and -f",
        ),
    ],
)
def test_what_tells_nothing_is_refused(text: str, complaint: str) -> None:
    with pytest.raises(UsageError, match=f"ping.txt: {complaint}"):
        read_pings(text, "ping.txt")


def simulated(hours: int, interval: float) -> PingRun:
    """Pings on a path with known faults: 2 % lost in threes, stalls of 4 s about every 10 min."""
    rng = random.Random(1)
    answers, burst, stall_end, held_end = [], 0, 0.0, 0.0
    count = int(hours * 3600 / interval)
    for number in range(1, count + 1):
        now = number * interval
        if rng.random() < interval / 600:
            stall_end = now + 4.0
        if rng.random() < interval / 1800:
            held_end = now + 8.0
        burst = 3 if not burst and rng.random() < 0.0068 else max(burst - 1, 0)
        if now < stall_end or burst:
            continue
        trip = held_end - now if now < held_end else rng.choice((0.010, 0.012, 0.020))
        answers.append((number, trip))
    return PingRun("db", tuple(answers), count, interval)


def test_delays_losses_and_stalls_are_found_again() -> None:
    found = study_pings([simulated(20, 0.2)])
    network = found.network
    assert network.latency == Latency(
        "quantiles",
        values=(0.005, 0.006, 0.01, 0.01, 0.01, 0.01),
        shares=(0.0, 0.5, 0.9, 0.99, 99.9 / 100, 1.0),
    )
    assert network.loss == pytest.approx(0.01, rel=0.15)  # of each way
    assert network.burst == pytest.approx(3, abs=0.2)
    lost, late = network.stalls
    assert (lost.packets, late.packets) == ("lost", "late")
    assert lost.every == pytest.approx(600, rel=0.25)
    assert late.every == pytest.approx(1800, rel=0.4)
    assert lost.lasting.quantile(0.5) == pytest.approx(4, abs=0.3)
    assert late.lasting.quantile(0.5) == pytest.approx(8, abs=0.3)
    assert any("Stalls: " in note for note in found.notes)


def test_a_quiet_path_has_no_stalls_and_says_how_rare_they_may_be() -> None:
    run = PingRun("db", tuple((number, 0.001) for number in range(1, 3601)), 3600, 1.0)
    found = study_pings([run])
    assert found.network.latency == Latency("constant", 0.0005)
    assert (found.network.loss, found.network.stalls) == (0.0, ())
    assert "No stalls seen: less than one per 20 min (95% bound)." in found.notes


def test_where_the_output_does_not_tell_the_interval_it_can_be_given() -> None:
    answers = tuple((number, 0.001) for number in range(1, 100) if not 50 <= number < 60)
    run = PingRun("db", answers, 99, None)
    assert study_pings([run]).network.stalls[0].lasting.a == 10.0
    assert study_pings([run], 0.5).network.stalls[0].lasting.a == 5.0
    assert not study_pings([run], 0.05).network.stalls
