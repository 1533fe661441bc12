"""Traffic is counted with the message sizes of the product."""

import pytest

from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import NO_JOURNAL, RunOptions
from swimnomad.scenario.run import run_scenario
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.tools.batch.compare import compare

REAL_BYTES_PER_SECOND = {
    ("consul", 6): 278,
    ("consul", 14): 320,
    ("serf", 6): 247,
    ("serf", 10): 254,
    ("serf", 16): 264,
}
"""The payload of each idle agent, by product and size; see docs/explanation/accuracy.md."""
BYTES_ROW = "bytes sent by a node"


@pytest.mark.parametrize(("on", "skips"), [("sim", False), ("sim", True), ("model", False)])
@pytest.mark.parametrize(("product", "nodes"), REAL_BYTES_PER_SECOND)
def test_idle_traffic_is_within_5_percent_of_the_real_product(product, nodes, on, skips):
    cluster = f"cluster: {{nodes: {nodes}, product: {product}, start: converged}}"
    scenario = load_text(f"{cluster}\nduration: 2m\nskip-idle: {skips}", on)
    result = run_scenario(scenario, 1, RunOptions(on=on, has_journal=False))
    real = REAL_BYTES_PER_SECOND[product, nodes]
    assert result.bytes / nodes / 120 == pytest.approx(real, rel=0.05)


def test_acks_from_before_a_restart_still_count():
    text = "cluster: {product: consul, start: converged}\nduration: 60s\n"
    plain, restarted = (
        run_scenario(load_text(text + steps), 1, NO_JOURNAL).bytes
        for steps in ("", "steps: [{at: 60s, restart: '*'}]")
    )
    assert restarted >= plain


def test_comparison_with_our_agents_uses_the_bytes_that_were_sent(monkeypatch):
    scenario = load_text("cluster: {product: nomad}\nsettle: 5s\nduration: 20s")
    corrected = run_scenario(scenario, 1, NO_JOURNAL)
    monkeypatch.setattr(ScenarioCluster, "added_probe_bytes", 0)
    sent = run_scenario(scenario, 1, NO_JOURNAL)
    row = compare(scenario, {"sim": [corrected], "live": [sent]}).rows[-1]
    assert corrected.load.bytes > sent.load.bytes == pytest.approx(row.cells["sim"].middle)


@pytest.mark.parametrize(("other", "has_bytes"), [("live", False), ("model", True)])
def test_bytes_are_not_compared_with_agents_that_have_other_tags(other, has_bytes):
    scenario = load_text("cluster: {product: serf}\nsettle: 5s\nduration: 20s")
    result = run_scenario(scenario, 1, NO_JOURNAL)
    rows = compare(scenario, {"sim": [result], other: [result]}).rows
    assert (BYTES_ROW in [row.name for row in rows]) == has_bytes
