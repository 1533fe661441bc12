"""What scripts could do with the public objects of earlier releases still works."""

from __future__ import annotations

import copy
import json
import pickle
from pathlib import Path

import pytest
import yaml

import swimnomad
from swimnomad import Cluster, ExpectationFailed, Result, Simulation, checks, errors, steps

PICKLES = Path(__file__).with_name("pickles")
FIRST_PROPERTIES = {"now", "nodes"}
"""The properties that `Simulation` has had since its first release."""


def test_check_is_true_with_a_warning_that_names_expect():
    condition = checks.agree()
    with pytest.warns(UserWarning, match=r"call cluster\.expect\(checks\.agree\(\)\)") as caught:
        assert (condition or checks.converged()) is condition
    assert caught[0].filename == __file__


def test_script_can_assign_every_name_that_a_later_release_has_taken():
    sim = Simulation(3, raft=True, start="ready")
    leader = sim.leader
    names = [name for name in dir(sim) if not name.startswith("_")]
    for name in set(names) - FIRST_PROPERTIES:
        setattr(sim, name, "mine")
        assert getattr(sim, name) == "mine"
        assert sim.nodes["s1"] == "running"
        delattr(sim, name)
    assert sim.leader == leader


def test_subclass_can_have_its_own_leader_and_node():
    class Mine(Cluster):
        def __init__(self):
            self.leader = None
            super().__init__(3)

        def node(self, name):
            return self.nodes[name]

    mine = Mine()
    assert (mine.leader, mine.node("node-1")) == (None, "running")
    with pytest.raises(KeyError):
        mine.node("node-9")


@pytest.mark.parametrize(
    "convert",
    [yaml.safe_dump, yaml.dump, json.dumps, repr, copy.copy, copy.deepcopy, pickle.dumps],
)
def test_nodes_convert_like_a_plain_dictionary(convert):
    nodes = Simulation(2).nodes
    if convert is pickle.dumps:
        assert type(pickle.loads(convert(nodes))) is dict
    else:
        assert convert(nodes) == convert(dict(nodes))


def test_malformed_message_needs_no_argument():
    assert not str(errors.MalformedMessage())


@pytest.mark.parametrize("path", sorted(PICKLES.glob("*.pickle")), ids=lambda path: path.stem)
def test_pickles_of_a_release_load(path):
    """`pickles/write.py` wrote them."""
    objects = pickle.loads(path.read_bytes())
    assert objects["step"] == swimnomad.StepResult("step-2", 41.5, ("node-3",))
    assert objects["nodes"]["node-3"] == "killed"
    assert all(isinstance(one, swimnomad.MemberView) for one in objects["members"])
    assert objects["specs"][0].name == "status"
    assert objects["specs"][1] == steps.kill("node-4")
    assert isinstance(objects["error"], ExpectationFailed)
    assert len(objects["sweep"].runs) == 4
    result = objects["result"]
    assert isinstance(result, Result)
    assert result.checks == (objects["check"],)
    assert (result.detection.count, result.flap_episodes[0].node) == (4, "node-2")
