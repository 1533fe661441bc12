"""The simulator passes no check that failed in a recorded real run, apart from one rare race."""

import pytest

from reproduce.verdicts.judging import compare
from reproduce.verdicts.real import RECORDED, RealRun, Verdicts, read_runs, run_real
from reproduce.verdicts.scenarios import GENERATORS, KINDS, generated
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import NO_JOURNAL
from swimnomad.scenario.run import run_scenario

RUNS = read_runs(RECORDED)
RARE_RACE = "nomad-302"
"""The one run with a false pass, which the manual explains. It has a test of its own."""


def staged(run):
    """Judge one scenario of each kind for each product in the short run, and the others later."""
    its = [one for one in RUNS if one.product == run.product]
    marks = pytest.mark.slow if its.index(run) < len(KINDS) else pytest.mark.long
    return pytest.param(run, id=run.name, marks=marks)


@pytest.mark.parametrize("run", [staged(run) for run in RUNS if run.name != RARE_RACE])
def test_recorded_run_has_no_false_pass(run):
    comparison = compare(run, seeds_min=1)
    assert comparison.false_passes == [], list(comparison.lines())


@pytest.mark.long
def test_race_of_the_false_pass_occurs_in_the_simulator_if_delays_vary():
    """Of two servers that have left and restart together, one keeps the other as `leaving`."""
    (run,) = (run for run in RUNS if run.name == RARE_RACE)
    assert run.measured[-1].endswith("as leaving")
    scenario = load_text("""
    cluster: {product: nomad, nodes: 5, start: converged}
    network: {latency: {uniform: [0.2ms, 20ms]}}
    steps: [{after: 4s, leave: [node-3, node-4]}, {after: 12s, restart: node-4}, restart: node-3]
    expect: [{converged: true, within: 10s}]
    """)
    checks = (run_scenario(scenario, seed, NO_JOURNAL).checks[0] for seed in range(1, 3001))
    assert any(check.measured.endswith("as leaving") for check in checks)


@pytest.mark.parametrize("product", GENERATORS)
def test_generated_scenarios_are_valid_on_sim_and_on_hosts(product):
    for seed in range(len(KINDS)):
        assert load_text(generated(product, seed), "sim").steps
        assert load_text(generated(product, seed), "hosts", program=product).expect


@pytest.mark.slow
def test_verdict_that_differs_is_listed():
    text = "cluster: {product: loki, nodes: 3, start: ready}\nexpect: [converged]\nduration: 1s"
    real = Verdicts(["passed", "failed"], {"ring_write_outage_s": 9.0})
    comparison = compare(RealRun("mine", "dskit", text, "", real, ["it was split"]))
    assert list(comparison.lines()) == [
        "mine: FALSE PASS: `converged` failed on the real program: it was split",
        "mine: ring_write_outage_s is 9, and 0 to 0 on sim",
    ]


ROLLOUT = """\
cluster: {product: dskit, nodes: 4, start: ready, overrides: {heartbeat_period: 2s}}
steps:
  - rollout: {target: node-4, how: leave}
  - {after: 8s, kill: {target: [node-1, node-2], for: 6s}}
expect:
  - ring-quorum: writes
duration: 50s
"""


@pytest.mark.live
@pytest.mark.needs("namespaces", "ip", "nft", "dskit-node")
def test_real_ring_fails_real_writes_without_two_ingesters():
    run = run_real("rollout", "dskit", ROLLOUT)
    assert run.verdicts, run.measured
    assert run.verdicts.outcomes == ["passed", "failed"]
    assert "without node-1 and node-2, writes had no quorum" in run.measured[0]
    assert compare(run, seeds_min=1).differing == []
