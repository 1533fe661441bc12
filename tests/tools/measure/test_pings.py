"""Network descriptions from the `ping` output of three operating systems."""

import random
from datetime import UTC, datetime

import pytest

from swimnomad.base.latency import Latency
from swimnomad.errors import UsageError
from swimnomad.scenario.spec.network import Observed, StallSpec
from swimnomad.tools.measure.losses import study_pings
from swimnomad.tools.measure.ping import read_pings
from swimnomad.tools.measure.runs import PingRun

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
CHINESE = """\
PING db (10.0.0.2) 56(84) 字节的数据。
64 字节\uff0c来自 db (10.0.0.2): icmp_seq=1 ttl=64 时间=0.400 毫秒

--- db ping 统计 ---
已发送 3 个包\uff0c 已接收 1 个包, 66.6667% packet loss, time 2000ms
"""
WINDOWS = """\
Pinging db [10.0.0.2] with 32 bytes of data:
Reply from 10.0.0.2: bytes=32 time<1ms TTL=128
Reply from 10.0.0.1: Destination host unreachable.
PING: transmit failed. General failure.
Reply from 10.0.0.2: bytes=32 time=3ms TTL=128

Ping statistics for 10.0.0.2:
    Packets: Sent = 4, Received = 3, Lost = 1 (25% loss),
Approximate round trip times in milli-seconds:
    Minimum = 0ms, Maximum = 3ms, Average = 1ms
Control-C
^C
"""
WINDOWS_IPV6 = """\
Envoi d'une requête 'Ping'  2001:db8::7 avec 32 octets de données\xa0:
Réponse de 2001:db8::7\xa0: temps=20 ms
Délai d'attente de la demande dépassé.

Statistiques Ping pour 2001:db8::7:
    Paquets\xa0: envoyés = 2, reçus = 1, perdus = 1 (perte 50%),
"""
HEAD = "PING db (10.0.0.2) 56(84) bytes of data."


def runs_of(text):
    log = read_pings(text.splitlines() if isinstance(text, str) else text, "ping.txt")
    assert not log.warnings
    return log.runs


def reply(number, prefix=""):
    return f"{prefix}64 bytes from 10.0.0.2: icmp_seq={number % 65_536} ttl=64 time=2.00 ms"


def summary(sent, received):
    return f"{sent} packets transmitted, {received} received, 1% packet loss, time {sent - 1}000ms"


def stalls_of(lines):
    return [stall.lasting.a for stall in study_pings(runs_of(lines)).network.stalls]


@pytest.mark.parametrize(
    ("text", "target", "milliseconds", "gaps", "sent", "interval"),
    [
        (IPUTILS, "db", [0.4, 0.2, 1], [1, 2], 6, 0.2),
        (BUSYBOX, "10.0.0.2", [2.236, 0.044], [1], 3, None),
        (MACOS, "10.0.0.2", [12.345, 11], [1], 3, None),
        (IPV6, "::1", [0.033], [], 1, None),
        (GERMAN, "db", [0.4], [1], 2, 1.001),
        (CHINESE, "db", [0.4], [2], 3, 1),
        (WINDOWS, "10.0.0.2", [0.5, 3], [2], 4, None),
        (WINDOWS_IPV6, "2001:db8::7", [20], [1], 2, None),
        ("db : 0.5 - - 1.5", "db", [0.5, 1.5], [2], 4, None),
    ],
    ids=["iputils", "busybox", "macos", "ipv6", "de", "zh", "windows", "windows-fr", "fping-C"],
)
def test_ping_output_is_parsed(text, target, milliseconds, gaps, sent, interval):
    [run] = runs_of(text)
    assert (run.target, run.sent, run.interval) == (target, sent, interval)
    assert [trip * 1000 for trip in run.trips] == pytest.approx(milliseconds)
    assert [len(gap) for gap in run.gaps] == gaps


@pytest.mark.parametrize(
    "form",
    [
        "%Y-%m-%dT%H:%M:%S.%f+00:00 ",
        "[%Y-%m-%d %H:%M:%S] ",
        "%b %d %H:%M:%S ",
        "%b %d %H:%M:%S web-1 ping[4711]: ",
        "%a %b %d %H:%M:%S UTC %Y: ",
        "%m/%d/%Y %I:%M:%S %p - ",
        "%d.%m.%Y %H:%M:%S - ",
        "%H:%M:%S.%f ",
    ],
)
def test_interval_is_inferred_from_timestamps_across_midnight(form):
    def stamp(number):
        return datetime.fromtimestamp(1_709_251_170 + 2 * number, UTC).strftime(form)

    lines = [stamp(0) + HEAD, *(reply(n, stamp(n)) for n in (*range(1, 20), *range(30, 40)))]
    [run] = runs_of(lines)
    assert (run.target, run.interval, run.jumps, run.gaps) == ("db", 2, 0, [range(20, 30)])


def test_windows_timeout_duration_is_inferred_from_timestamps():
    ok, lost = "Reply from 10.0.0.2: bytes=32 time=2ms TTL=128", "Request timed out."
    rows = [(1, ok), (2, ok), (4, lost), (6, lost), (8, lost), (9, ok)]
    assert stalls_of([f"3/1/2024 1:00:0{at} PM - {text}" for at, text in rows]) == [6]
    assert stalls_of([text for _, text in rows]) == [15]


def test_measuring_host_pause_does_not_change_the_interval():
    lines = [reply(n, f"[{1_790_000_000 + n + 900 * (n > 50)}.0] ") for n in range(1, 100)]
    [run] = runs_of(lines)
    assert (run.interval, run.jumps) == (1, 1)


def test_runs_may_be_consecutive_or_interleaved():
    other = BUSYBOX.replace("10.0.0.2", "10.0.0.9")
    assert [run.sent for run in runs_of(BUSYBOX + other + MACOS + WINDOWS)] == [3, 3, 3, 4]
    lines = zip(BUSYBOX.split("\n"), other.split("\n"), strict=True)
    mixed = runs_of([line for pair in lines for line in pair])
    assert [(run.replies, run.gaps) for run in mixed] == [(2, [range(1, 2)])] * 2


@pytest.mark.parametrize("length", [1, 20, 5000])
def test_runs_without_headers_are_separated(length):
    runs = runs_of([reply(number) for number in range(1, length + 1)] * 2)
    assert [(run.sent, run.replies) for run in runs] == [(length, length)] * 2


def test_an_outage_may_span_runs_without_any_reply():
    ok, lost = [HEAD, reply(1), summary(1, 1)], [HEAD, summary(1, 0)]
    assert stalls_of(ok * 20 + lost * 8 + ok * 20) == [8]


def test_unreachable_target_is_not_an_outage():
    found = study_pings(runs_of(BUSYBOX + f"PING gone (10.0.0.9) 56 bytes\n{summary(9, 0)}"))
    assert (found.network.stalls, found.warnings) == ((), ("ignored gone, which never replied",))


def test_truncated_ping_output_does_not_count_missing_start_as_loss():
    [run] = runs_of([reply(702), reply(704), summary(710, 600)])
    assert (run.sent, run.gaps) == (9, [range(703, 704), range(705, 711)])


def test_sequence_numbers_wrap_and_replies_may_be_reordered():
    [run] = runs_of(map(reply, [65_534, 0, 65_535, 1, 2]))
    assert (run.sent, run.replies, run.gaps) == (5, 5, [])


@pytest.mark.parametrize("outage", [5000, 40_000, 70_000, 200_000])
@pytest.mark.parametrize("evidence", ["timestamps", "summary"])
def test_outage_may_exceed_the_sequence_number_range(outage, evidence):
    numbers = [*range(1, 21), *range(21 + outage, 41 + outage)]
    if evidence == "timestamps":
        lines = [reply(number, f"[{1_790_000_000 + number}.5] ") for number in numbers]
    else:
        lines = [*map(reply, numbers), summary(40 + outage, 40)]
    [run] = runs_of([HEAD, *lines])
    assert (run.gaps, run.sent) == ([range(21, 21 + outage)], 40 + outage)


def test_unrecognised_lines_are_counted():
    log = read_pings([HEAD, "rebooted the switch", reply(1), "x" * 100_000], "ping.txt")
    assert log.warnings == (
        "ping.txt: 2 lines were not understood (first at line 2: 'rebooted the switch')",
    )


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
        (f"{HEAD}\n{reply(1)}\n{summary(5, 4)}", "the summary reports 4 replies from db, but 1 "),
        (f"{HEAD}\n{reply(9)}\n{summary(5, 1)}", "the summary reports 5 pings to db, but 9 "),
        ("\n".join(map(reply, [20, 21, 22, 21])), "sequence number 21 from 10.0.0.2 appears twice"),
        ("db : xmt/rcv/%loss = 3/3/0%, min/avg/max = 1/2/3", "only the fping summary was found"),
        (WINDOWS.replace("Received = 3", "Received = 4"), "the summary reports 4 replies"),
    ],
)
def test_unusable_output_is_rejected(text: str, complaint: str) -> None:
    with pytest.raises(UsageError, match=rf"ping.txt(:\d+)?: {complaint}"):
        runs_of(text)


def run_with(answers, sent, interval):
    run = PingRun("db", is_whole=True)
    for number, trip in answers:
        assert run.add_reply(number % 65_536, trip, None)
    run.add_summary(sent, run.replies, (sent - 1) * (interval or 0))
    return run


def simulated(hours: int, interval: float) -> PingRun:
    """Simulate pings with 2% loss in bursts of three, and a 4 s stall about every 10 min."""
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
    return run_with(answers, count, interval)


@pytest.mark.slow
def test_latency_loss_and_stalls_are_recovered() -> None:
    found = study_pings([simulated(20, 0.2)])
    network = found.network
    assert network.latency == Latency(
        "quantiles",
        values=(0.005, 0.006, 0.01, 0.01, 0.01, 0.01),
        shares=(0.0, 0.5, 0.9, 0.99, 99.9 / 100, 1.0),
    )
    assert network.loss == pytest.approx(0.01, rel=0.15)  # per direction
    assert network.burst == pytest.approx(3, abs=0.2)
    lost, late = (stall for stall in network.stalls if stall.every < 10_000)  # excludes overlaps
    assert (lost.packets, late.packets) == ("lost", "late")
    assert lost.every == pytest.approx(600, rel=0.25)
    assert late.every == pytest.approx(1800, rel=0.4)
    assert lost.lasting.quantile(0.5) == pytest.approx(4, abs=0.3)
    assert late.lasting.quantile(0.5) == pytest.approx(8, abs=0.3)
    assert any("Stalls: " in note for note in found.notes)


def test_clean_hour_reports_upper_bounds() -> None:
    found = study_pings([run_with(((number, 0.001) for number in range(1, 3601)), 3600, 1.0)])
    assert found.network.latency == Latency("constant", 0.0005)
    assert (found.network.loss, found.network.stalls) == (0.0, ())
    assert found.network.observed == Observed(3600, 3, 1200, 0.0417 / 100)
    assert "No stalls seen. This does not exclude up to one per 20 min (95% bound)." in found.notes


def test_concurrent_targets_do_not_extend_the_observation_time():
    runs = runs_of([f"10.0.0.{host} : {'1.0 ' * 600}" for host in range(5)])
    assert study_pings(runs).network.observed.seconds == 600


@pytest.mark.parametrize(("loss", "stall"), [(0.1, 0), (0.4, 30)])
def test_day_of_random_loss_is_not_mistaken_for_stalls(loss, stall):
    rng = random.Random(1)
    kept = (n for n in range(1, 86_401) if rng.random() > loss or n in (500, 501 + stall))
    numbers = (n for n in kept if not 500 < n <= 500 + stall)
    network = study_pings([run_with(((n, 0.001) for n in numbers), 86_400, 1.0)]).network
    lengths = [one.lasting.a for one in network.stalls]
    assert lengths == ([stall] if stall else [])
    assert network.loss == pytest.approx(1 - (1 - loss) ** 0.5, rel=0.06)
    assert network.loss < network.observed.loss_max < network.loss * 1.06
    assert network.burst == 0


def test_short_and_long_stalls_keep_their_durations():
    numbers = (n for n in range(1, 3001) if not (100 <= n < 110 or 1000 <= n < 1090))
    network = study_pings([run_with(((n, 0.001) for n in numbers), 3000, 0.2)]).network
    assert network.stalls == tuple(StallSpec(600, Latency("constant", one)) for one in (18, 2))


def test_interval_can_be_given_if_the_output_lacks_it() -> None:
    answers = tuple((number, 0.001) for number in range(1, 100) if not 50 <= number < 60)
    run = run_with(answers, 99, None)
    assert study_pings([run]).network.stalls[0].lasting.a == 10.0
    assert study_pings([run], 0.5).network.stalls[0].lasting.a == 5.0
    assert not study_pings([run], 0.05).network.stalls


def test_truncated_last_line_is_ignored():
    reply = "64 bytes from 10.0.0.2: icmp_seq={} ttl=64 time=1.25 ms"
    last = reply.format(2)
    for length in range(1, last.index(" ms") + 2):
        log = read_pings([reply.format(1), last[:length]], "ping.txt")
        (run,) = log.runs
        assert (run.sent, run.trips, len(log.warnings)) == (1, {0.00125: 1}, 1), last[:length]


def test_summary_does_not_confirm_counts_if_output_start_is_missing():
    lines = ["64 bytes from 10.0.0.2: icmp_seq=500 ttl=64 time=1.25 ms"]
    lines += ["500 packets transmitted, 500 received, 0% packet loss, time 499000ms"]
    (note,) = [note for note in study_pings(runs_of(lines)).notes if "summary" in note]
    assert note.startswith("The start of the output is missing")
