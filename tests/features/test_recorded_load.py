"""An application's gossip agrees with recorded runs of real programs, on `sim` and the model.

To record them again, run `python -m reproduce.load --real CASE` and
`python -m tests.interop.oracle record`.
"""

import pytest

from reproduce.load import cases
from reproduce.load.cases import CASES, Steady
from reproduce.load.simulated import simulate
from reproduce.load.tables import agreement, recorded_runs
from swimnomad.products.catalog import product_named
from tests.features.test_updates import BOTH, run
from tests.interop.oracle.churn import rows_of
from tests.interop.oracle.recorded import UPDATES_PATH, recorded_figures
from tests.interop.oracle.updates import SMALL_CASES, simulated_figures

RECORDED = recorded_runs()
TRAFFIC = (cases.BYTES, cases.CONNECTIONS)


def disagreements(name, figures, on, seeds=1):
    runs = [simulate(CASES[name], on, seed) for seed in range(1, seeds + 1)]
    sides = {
        one: [[its[one] for its in side] for side in (RECORDED[name], runs)] for one in figures
    }
    return {figure: both for figure, both in sides.items() if not agreement(figure, *both)}


def slow(*values):
    return pytest.param(*values, marks=pytest.mark.slow)


def test_every_case_has_recorded_runs():
    assert RECORDED.keys() == CASES.keys()


@BOTH
@pytest.mark.parametrize(
    "name", [slow("updates below saturation"), slow("updates above saturation"), "few members"]
)
def test_updates_agree_with_memberlist(name, on):
    real = recorded_figures(name, UPDATES_PATH)
    simulated = simulated_figures(SMALL_CASES[name], on, 3)
    assert real.keys() == simulated.keys()
    assert [row for row in rows_of(real, simulated) if row.agreement is None] == []


@BOTH
@pytest.mark.parametrize(
    ("name", "figures", "seeds"),
    [
        ("dskit-6", TRAFFIC, 1),
        slow("dskit-rejoin", TRAFFIC, 3),
        slow("dskit-slow", TRAFFIC, 3),
        ("kill", (cases.UNHEALTHY, cases.RECOVERED), 1),
        slow("pause", (cases.UNHEALTHY, cases.RECOVERED), 9),
        slow("partition", (cases.UNHEALTHY,), 3),
        slow("loss", (cases.UNHEALTHY,), 3),
        slow("silences", (cases.HALF, cases.BURST_BYTES), 3),
        ("oversized", (cases.HALF, cases.MOST, cases.BURST_BYTES), 1),
        ("alertmanager", (cases.CPU,), 1),
        slow("alertmanager-load", (cases.CPU,), 1),
        slow("serf-saturated", (cases.CPU,), 1),
        slow("memberlist-load", (cases.CPU,), 1),
    ],
)
def test_figures_agree_with_the_real_program(name, figures, seeds, on):
    assert disagreements(name, figures, on, seeds) == {}


@pytest.mark.slow
@pytest.mark.parametrize("product", ["alertmanager", "consul", "dskit", "memberlist", "serf"])
def test_product_has_a_cpu_estimate_only_if_that_agrees(product):
    names = [
        name
        for name, case in CASES.items()
        if isinstance(case, Steady) and case.product == product and not case.keys
    ]
    agrees = not any(disagreements(name, [cases.CPU], "model") for name in names)
    assert product_named(product).has_cpu_estimate == agrees


@BOTH
@pytest.mark.parametrize(
    ("cluster", "steps", "cpu"),
    [
        ("product: memberlist", (), pytest.approx(0.002, rel=0.05)),
        (
            "product: memberlist, overrides: {gossip_interval: 40ms}",
            (),
            pytest.approx(0.0056, 0.05),
        ),
        ("product: memberlist, state: 100kB, rejoin: 5s", (), None),
        ("product: alertmanager", ("broadcast: {rate: 1, size: 1kB, for: 5s}",), None),
        ("product: consul", (), None),
    ],
)
def test_cpu_is_estimated_only_for_a_tested_product_that_mostly_sends_udp(cluster, steps, cpu, on):
    result = run(f"{cluster}, nodes: 3", *steps, on=on, more="duration: 6s\nsettle: 1ms")
    assert result.load.cpu == cpu
