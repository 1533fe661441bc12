"""The outage that `reproduce.kubernetes rollouts` reads from a simulated rollout."""

import json

import pytest

from reproduce.kubernetes.rollouts import longest_outage
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import NO_JOURNAL
from swimnomad.scenario.run import run_scenario


def simulated(cluster, rollout):
    text = f"cluster: {{{cluster}, start: converged}}\nsteps: [rollout: {{{rollout}}}]"
    return json.loads(run_scenario(load_text(text), options=NO_JOURNAL).to_json())


def test_outage_of_a_ring_is_the_longest_one_and_not_their_sum():
    result = simulated("product: loki, nodes: 4", "batch: 2, downtime: 8s, pause: 20s")
    assert 8 <= longest_outage(result) < 16 <= result["ring_write_outage_s"]


def test_ring_that_keeps_its_quorum_has_no_outage():
    assert longest_outage(simulated("product: loki, nodes: 3", "pause: 10s")) == 0


def test_outage_of_raft_is_read():
    result = simulated("product: consul, nodes: 3, servers: 3", "pause: 20s")
    assert longest_outage(result) == result["write_outage_s"] > 0


def test_run_that_measured_no_outage_is_not_taken_for_one_without():
    with pytest.raises(RuntimeError, match="neither writes nor a ring"):
        longest_outage(simulated("product: loki, nodes: 3, ring: 0", "pause: 1s"))
