"""Traffic is counted with the message sizes of the product."""

import pytest

from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.run import NO_JOURNAL, RunOptions, run_scenario
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.sim.traffic import ProductSizes
from swimnomad.tools.batch.compare import compare

REAL_BYTES_PER_SECOND = {"serf": 246, "consul": 279}
"""The payload of each of six idle agents; see docs/explanation/accuracy.md."""


@pytest.mark.parametrize(("on", "skips"), [("sim", False), ("sim", True), ("model", False)])
@pytest.mark.parametrize("product", REAL_BYTES_PER_SECOND)
def test_idle_traffic_is_within_a_tenth_of_the_real_product(product, on, skips):
    cluster = f"cluster: {{nodes: 6, product: {product}, start: converged}}"
    scenario = load_text(f"{cluster}\nduration: 2m\nskip-idle: {skips}", on)
    result = run_scenario(scenario, 1, RunOptions(on=on, has_journal=False))
    assert result.bytes / 6 / 120 == pytest.approx(REAL_BYTES_PER_SECOND[product], rel=0.1)


def test_idle_traffic_matches_real_consul_at_a_size_that_was_not_calibrated():
    scenario = load_text("cluster: {nodes: 14, product: consul, start: converged}\nduration: 2m")
    assert run_scenario(scenario, 1, NO_JOURNAL).bytes / 14 / 120 == pytest.approx(322, rel=0.1)


def test_acks_from_before_a_restart_still_count():
    text = "cluster: {product: consul, start: converged}\nduration: 60s\n"
    plain, restarted = (
        run_scenario(load_text(text + steps), 1, NO_JOURNAL).bytes
        for steps in ("", "steps: [{at: 60s, restart: '*'}]")
    )
    assert restarted >= plain


def test_comparison_with_our_agents_uses_the_bytes_that_were_sent(monkeypatch):
    scenario = load_text("cluster: {product: consul}\nsettle: 5s\nduration: 20s")
    corrected = run_scenario(scenario, 1, NO_JOURNAL)
    monkeypatch.setattr(ScenarioCluster, "product_sizes", ProductSizes())
    sent = run_scenario(scenario, 1, NO_JOURNAL)
    cells = compare(scenario, {"sim": [corrected], "live": [sent]}).rows[-1].cells
    assert corrected.load.bytes > sent.load.bytes == pytest.approx(cells["sim"].middle)
