"""Graceful leave of a leader matches each product's behaviour."""

import pytest

from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import NO_JOURNAL
from swimnomad.scenario.run import run_scenario


@pytest.mark.parametrize(("product", "low", "high"), [("nomad", 1, 4), ("consul", 0, 0.1)])
def test_only_nomad_holds_an_election_when_its_leader_leaves(product, low, high):
    scenario = load_text(f"""
cluster: {{product: {product}, nodes: 3, raft: true}}
steps: [{{after: leader, heal: }}, {{after: 15s, leave: leader}}]
expect: [{{leader: , within: 1m}}]
""")
    assert low <= run_scenario(scenario, options=NO_JOURNAL).leaderless_s <= high
