"""The table: what others published or measured, with the band within which it counts as reproduced.

Bands are fixed here and nowhere else. A row that misses stays; `reasons` says what is known of why.
"""

import math

from reproduce.experiments.dissemination import infection_model, least_rounds, push_model
from reproduce.experiments.false_detection import CASES as FALSE_CASES
from reproduce.experiments.false_detection import expected_rate
from reproduce.rows import EXACT, Band, Expectation, around, near

SWIM = "SWIM, DSN 2002"
REAL_SERF = "Serf 0.9.4 agents, 370 kills, measured here: `python -m reproduce.real_serf`"
LIFEGUARD = "Lifeguard, 2018"


def first_detection(size: int) -> float:
    """Mean periods until anybody probes a crashed member, common rounds, random targets.

    Each of n - 1 others chooses it with probability 1/(n - 1).
    """
    return 1 / (1 - (1 - 1 / (size - 1)) ** (size - 1))


def _detection() -> list[Expectation]:
    rows = [
        Expectation(
            f"sync-detection-{size}",
            f"crash to first detection, common rounds, n = {size:,}, mean",
            f"{SWIM}, §3",
            f"{first_detection(size):.3f} periods",
            around(first_detection(size), 0.02),
        )
        for size in (10, 50, 100, 1000)
    ]
    source = "derived for n = 100 by Monte Carlo"
    for key, what, value in (
        ("async-probed-mean", "crash to first probe, free-running rounds, mean", 1.0),
        ("async-probed-median", "the same, median", 0.70),
        ("async-probed-p99", "the same, 99th percentile", 4.5),
        ("async-suspected-mean", "crash to first suspicion, free-running rounds, mean", 2.0),
        ("async-suspected-median", "the same, median", 1.7),
    ):
        rows.append(Expectation(key, what, source, f"{value:g} periods", around(value, 0.05)))
    return rows


def _probing() -> list[Expectation]:
    rows = [
        Expectation(
            f"round-robin-gap-{size}",
            f"longest gap between probes of one target, n = {size}",
            f"{SWIM}, §4.3",
            f"≤ {2 * size - 1} periods",
            Band(0, 2 * size - 1 + 1e-6),
        )
        for size in (10, 50)
    ]
    for key, what in (("messages-sent", "sent"), ("messages-received", "received")):
        quantity = f"messages {what} per member and period"
        rows.append(Expectation(key, quantity, f"{SWIM}, §3", "2.0", around(2.0, 0.02)))
    return rows


def _false_detection() -> list[Expectation]:
    return [
        Expectation(
            f"false-detection-{arrival:.2f}-{helpers}",
            f"false accusations, {1 - arrival:.0%} loss, {helpers} helpers",
            f"{SWIM}, §3",
            f"{expected_rate(arrival, helpers):.3g}",
            around(expected_rate(arrival, helpers), 0.10),
        )
        for arrival, helpers in FALSE_CASES
    ]


def _infection() -> list[Expectation]:
    return [
        Expectation(
            f"infection-{size}-{label}",
            f"periods until {label} % have the update, n = {size:,}",
            f"{SWIM}, §4.1",
            f"{infection_model(size, share):.2f} ± 1",
            Band(-1, 1),
            "band: difference from the model",
        )
        for size in (100, 1000)
        for label, share in (("50", 0.5), ("99", 0.99))
    ]


def _formula(key: str, quantity: str, source: str, expected: str) -> Expectation:
    return Expectation(
        key, quantity, source, expected, EXACT, "the band is the number of figures that differ"
    )


def _formulas() -> list[Expectation]:
    reference = "memberlist util.go"
    return [
        _formula(
            "suspicion-lan",
            "suspicion shortest/longest in seconds by size, LAN",
            reference,
            "3: 4/24; 30: 5.908/35.4; 100: 8/48; 1,000: 12/72; 10,000: 16/96",
        ),
        _formula(
            "suspicion-wan",
            "the same, WAN and nomad",
            reference,
            "3: 30/180; 30: 44.3/266; 100: 60/360",
        ),
        _formula(
            "retransmits",
            "retransmissions by size, multiplier 4",
            reference,
            "3: 4; 30: 8; 100: 12; 1,000: 16",
        ),
        _formula(
            "push-pull",
            "seconds between push/pulls by size, LAN",
            reference,
            "30: 30; 100: 90; 1,000: 180",
        ),
        _formula(
            "convergence-page",
            "rounds until 50/99/99.99 % know by size, no loss",
            "Serf, convergence simulator",
            "30: 3/6/9; 100: 4/7/10; 1,000: 5/8/11; 10,000: 7/10/13",
        ),
        _formula(
            "paper-suspicion",
            "periods a suspicion lasts by size, 3·⌈ln(N + 1)⌉",
            f"{SWIM}, §5",
            "19: 9; 20: 12; 53: 12; 54: 15",
        ),
    ]


def _dissemination() -> list[Expectation]:
    rows = []
    for size in (30, 100, 1000):
        model, least = push_model(size, 3), least_rounds(size, 3)
        rows.append(
            Expectation(
                f"push-rounds-{size}",
                f"gossip rounds until all know, 3 targets a round, n = {size:,}, mean",
                "push on a complete graph: log₁₊f n + ln n / f + O(1)",
                f"{model:.2f} ± 2",
                Band(-2, 2),
                "band: difference from the model",
            )
        )
        rows.append(
            Expectation(
                f"least-rounds-{size}",
                f"the same, least of all updates, n = {size:,}",
                "any protocol with f sends a round: ⌈log₁₊f n⌉",
                f"≥ {least}",
                Band(0, math.inf),
                "band: rounds above the bound",
            )
        )
    return rows


def _kills() -> list[Expectation]:
    measured = "memberlist, 100 hosts in namespaces, 2 ms ± 1 ms, 1 % loss, 30 kills"
    serf = "Serf agents on one machine, one run"
    library = "memberlist, one process, one run"
    return [
        Expectation(
            "kill-100-p50",
            "kill -9, 100 members, LAN: time until another reports it, median",
            measured,
            "9.857 s",
            Band(9.4, 10.2),
        ),
        Expectation(
            "kill-100-p99",
            "the same, 99th percentile",
            measured,
            "11.980 s, longest 12.106",
            Band(11.4, 12.7),
        ),
        Expectation(
            "kill-100-wrong",
            "the same, false reports and members that never report",
            measured,
            "none",
            EXACT,
        ),
        Expectation(
            "kill-100-real-p50",
            "the same against more kills, median",
            REAL_SERF,
            "10.013 s",
            Band(9.894, 10.133),
            "the band is the measurement's own 95 % confidence interval",
        ),
        Expectation(
            "kill-100-real-p99",
            "the same against more kills, 99th percentile",
            REAL_SERF,
            "15.092 s, longest 16.311",
            Band(13.054, 16.006),
            "the band is the measurement's own 95 % confidence interval",
        ),
        Expectation(
            "kill-20-first", "kill -9, 20 agents, LAN: first report", serf, "7.6 s", Band(5, 13)
        ),
        Expectation("kill-20-last", "the same, last report", serf, "7.8 s", Band(5, 13)),
        Expectation(
            "kill-60-first", "kill -9, 60 agents, LAN: first report", serf, "10.0 s", Band(6, 15)
        ),
        Expectation("kill-60-last", "the same, last report", serf, "10.4 s", Band(6, 15)),
        Expectation(
            "all-saw-100",
            "one of 100 members stops, LAN: until all reported it",
            library,
            "11.4 s",
            Band(7, 16),
        ),
        Expectation("all-saw-150", "one of 150", library, "10.9 s", Band(7, 16)),
        Expectation("all-saw-200", "one of 200", library, "10.5 s", Band(7, 16)),
    ]


def _tuning() -> list[Expectation]:
    rapid = "Rapid, 2018"
    return [
        Expectation(
            "tuning-suspicion",
            "suspicion_mult 4 → 3, 50 members: change of the median detection",
            "memberlist, measured",
            "-1.7 s",
            near(-1.7, 0.4),
        ),
        Expectation(
            "tuning-retransmit",
            "retransmit_mult 4 → 2 under loss and starvation: false deaths",
            "memberlist, measured",
            "× ≥ 10",
            Band(5, math.inf),
            "loss, starvation and size are not given; those that were run are in the text above",
        ),
        Expectation(
            "loss-alone-50",
            "loss alone up to 5 %, 50 members, TCP fallback: false deaths",
            "memberlist, measured",
            "none in 200 runs",
            EXACT,
        ),
        Expectation(
            "loss-alone-200",
            "the same, 200 members",
            "memberlist, measured",
            "none in 200 runs",
            EXACT,
        ),
        Expectation(
            "rapid-flapping",
            "1 % of 1,000 lose inbound traffic, 20 s on and off: cycles with changed views",
            f"{rapid}, fig. 9",
            "all: the views oscillate",
            Band(1, 1),
        ),
        Expectation(
            "rapid-flapping-removed",
            "the same: whether at the end every faulty one was removed for good (1 or 0)",
            f"{rapid}, fig. 9",
            "never",
            EXACT,
        ),
        *(
            row
            for direction, way in (("in", "inbound"), ("out", "outbound"))
            for row in (
                Expectation(
                    f"rapid-loss-{direction}",
                    f"80 % {way} loss at 1 % of 1,000: whether all were removed for good (1 or 0)",
                    f"{rapid}, fig. 10",
                    "never",
                    EXACT,
                ),
                Expectation(
                    f"rapid-loss-{direction}-views",
                    "the same: periods of 40 s with changed views",
                    f"{rapid}, fig. 10",
                    "views stay inconsistent",
                    Band(0.5, 1),
                ),
            )
        ),
    ]


def _storms() -> list[Expectation]:
    rows = []
    for size, seconds, sizes in ((1000, 45, 901), (1500, 70, 1383), (2000, 95, 1858)):
        rows += [
            Expectation(
                f"rapid-bootstrap-{size}",
                f"{size:,} processes join one seed: time until all agree, mean",
                "Rapid, 2018, fig. 5",
                f"about {seconds} s",
                Band(seconds / 2, seconds * 2),
            ),
            Expectation(
                f"rapid-sizes-{size}",
                "the same: distinct cluster sizes seen",
                "Rapid, 2018, table 1",
                f"{sizes:,}",
                around(sizes, 0.15),
            ),
        ]
    for name, quantity, rate in (
        ("mean", "ten of 1,000 crash: bytes that a process sends in a second, mean", 0.64),
        ("p99", "the same, 99th percentile", 6.40),
        ("max", "the same, maximum", 8.04),
    ):
        key, expected = f"rapid-traffic-{name}", f"{rate:.2f} kB/s"
        band = Band(rate / 2, rate * 2)
        rows.append(Expectation(key, quantity, "Rapid, 2018, table 2", expected, band))
    segments = Expectation(
        "consul-segments",
        "intent queue in one of 20 segments, as a fraction of that in one pool of 66,000",
        "HashiCorp, Consul Scale Test Report",
        "falls by over 90%",
        Band(0, 0.99),
        "only the direction is judged, because the report's churn rate is not known to us",
    )
    return [*rows, segments]


def _ablation(key: str, quantity: str, expected: str, band: Band) -> Expectation:
    remark = "the paper's grid is larger than the one run here"
    return Expectation(key, quantity, LIFEGUARD, expected, band, remark)


def _lifeguard() -> list[Expectation]:
    ablation = [
        _ablation(
            "lifeguard-order",
            "false positives in order Lifeguard < LHA-Suspicion ≪ LHA-Probe < Buddy ≤ SWIM: "
            "neighbours out of order",
            "1.53 < 3.00 ≪ 67.7 < 94.1 ≤ 100 %",
            EXACT,
        ),
        _ablation(
            "lifeguard-share", "false positives of Lifeguard, % of SWIM's", "1.53 %", Band(0, 3)
        ),
        _ablation(
            "lifeguard-healthy", "the same, reported by healthy members", "1.89 %", Band(0, 3)
        ),
        _ablation(
            "lifeguard-messages", "messages of Lifeguard, % of SWIM's", "110.6 %", Band(105, 115)
        ),
        _ablation("lifeguard-bytes", "bytes of Lifeguard, % of SWIM's", "98.0 %", Band(95, 105)),
        _ablation(
            "lifeguard-dose",
            "false positives of SWIM at C = 1, 4, 8, 16, 32: neighbours that do not grow",
            "900, 6,000, 11,000, 34,000, 81,000",
            EXACT,
        ),
        _ablation(
            "lifeguard-dose-apart",
            "false positives of SWIM over those of Lifeguard",
            "≈ 65: two orders of magnitude",
            Band(10**1.5, math.inf),
        ),
    ]
    return [
        *ablation,
        Expectation(
            "alpha-4",
            "alpha 5 → 4: change of the median time to the first report, 128 members",
            LIFEGUARD,
            "-15 … -20 %",
            Band(-20, -15),
        ),
        Expectation(
            "alpha-2",
            "alpha 5 → 2: change of the median detection",
            LIFEGUARD,
            "-43 %",
            near(-43, 5),
            "the paper gives no band; 5 points are taken here",
        ),
    ]


EXPECTATIONS: dict[str, Expectation] = {
    row.key: row
    for group in (
        _detection,
        _probing,
        _false_detection,
        _infection,
        _formulas,
        _dissemination,
        _kills,
        _tuning,
        _storms,
        _lifeguard,
    )
    for row in group()
}
"""Every row by its key."""
