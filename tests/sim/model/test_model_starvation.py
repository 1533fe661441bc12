"""Starved members of the model cause as many failure events as those of real Serf."""

import pytest

from tests.sim.model.differences import differences, run_on

REAL_SERF = [
    ("0.1%", 1, 396),
    ("0.1%", 4, 1183),
    ("0.1%", 8, 2321),
    ("0.1%", 16, 4339),
    ("0.1%", 32, 8156),
    ("0.2%", 8, 2843),
    ("0.2%", 32, 9229),
]
"""The CPU limit, the starved members and the failure events in `reproduce/measurements.md`."""


@pytest.mark.slow
@pytest.mark.parametrize(("cpu", "count", "real"), REAL_SERF)
def test_failure_events_are_within_a_factor_of_real_serf(cpu, count, real) -> None:
    text = (
        "cluster: {nodes: 100, profile: lan, compat: upstream, start: converged, "
        "overrides: {push_pull_interval: 0s}}\n"
        f"steps: [starve: {{target: random {count}, cpu: {cpu}, for: 90s}}]\nduration: 100s"
    )
    results = [run_on("model", text, seed) for seed in range(1, 6)]
    mean = sum(one.false_positives + one.excused_reports for one in results) / len(results)
    assert real / 1.5 <= mean <= real * 1.5


@pytest.mark.slow
@pytest.mark.parametrize(
    "steps",
    [
        "starve: {target: random 2, delay: {uniform: [0s, 3s]}, for: 20s}",
        "starve: {target: node-1, cpu: 0.1%, for: 25s}, pause: {target: node-1, for: 5s}",
        "starve: {target: node-1, cpu: 0.1%}, {after: 9s, restart: node-1}",
    ],
)
def test_starved_members_behave_as_on_sim(steps) -> None:
    cluster = "cluster: {product: consul, nodes: 12, start: converged}"
    assert differences(f"{cluster}\nsteps: [{steps}]\nexpect: [converged]\nduration: 60s") == []
