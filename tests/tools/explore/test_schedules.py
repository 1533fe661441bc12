"""Random fault schedules: validity, variety and final recovery."""

import random

import pytest

from swimnomad.scenario.files.loader import check_scenario, load_text
from swimnomad.scenario.files.writing import to_yaml
from swimnomad.scenario.steps import STEPS
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.base.step import TimedStep
from swimnomad.scenario.steps.boots import RestartStep, StartStep
from swimnomad.scenario.steps.links import HealStep
from swimnomad.scenario.steps.nodes import PauseStep
from swimnomad.tools.explore.schedules import (
    RAFT_TROUBLE,
    STEPS_MAX,
    TROUBLE,
    random_scenario,
)

BASE = load_text("name: base\ncluster: {nodes: 3}\nduration: 5s\nexpect: [converged: ]")
BECOMES = {"kill": "dead", "leave": "dead", "pause": "paused", "resume": "running"}
BECOMES |= {"restart": "running", "start": "running"}
ALLOWED = {
    "kill": ("running", "paused"),
    "leave": ("running",),
    "pause": ("running",),
    "resume": ("paused",),
    "restart": ("dead",),
    "start": ("absent",),
    "tags": ("running",),
    "event": ("running",),
}


def schedule(seed: int, base: Scenario = BASE) -> Scenario:
    return random_scenario(base, random.Random(seed), 15.0)


def test_every_fault_kind_is_a_scenario_step() -> None:
    assert set(TROUBLE) < set(RAFT_TROUBLE)
    assert set(RAFT_TROUBLE) - {"copy"} <= set(STEPS), "copy is a variant of start"


def test_disk_and_write_steps_require_raft() -> None:
    text = "name: servers\ncluster: {nodes: 3, raft: true}\nduration: 5s\nexpect: [converged: ]"
    servers = load_text(text)
    words = {step.word for seed in range(60) for step in schedule(seed, servers).steps}
    assert {"disk", "write"} <= words
    assert not {"disk", "write"} & {s.word for seed in range(60) for s in schedule(seed).steps}
    for seed in range(8):
        check_scenario(schedule(seed, servers), "sim")


def test_raft_schedules_cover_announcements_disk_copies_new_addresses_and_both_protocols() -> None:
    servers = load_text("cluster: {nodes: 3, raft: true}\nduration: 5s\nexpect: [converged: ]")
    drawn = [schedule(seed, servers) for seed in range(60)]
    assert {each.cluster.raft_protocol for each in drawn} == {"2", "3"}
    steps = [step for each in drawn for step in each.steps]
    assert any(step.word == "announce" for step in steps)
    assert any(isinstance(step.args, StartStep) and step.args.copy_of for step in steps)
    assert any(isinstance(step.args, RestartStep) and step.args.address == "new" for step in steps)


def test_schedule_generation_is_deterministic() -> None:
    assert schedule(7) == schedule(7)
    assert schedule(7) != schedule(8)


@pytest.mark.seeds(15)
def test_every_step_is_valid_for_its_target_state(seed: int) -> None:
    lives = dict.fromkeys(BASE.cluster.node_regions, "running")
    for step in schedule(seed).steps:
        for name in getattr(step.args, "target", ()):
            if step.word in ALLOWED:
                assert lives.get(name, "absent") in ALLOWED[step.word], step
            lives.update({name: BECOMES[step.word]} if step.word in BECOMES else {})
        assert "running" in lives.values(), "a node must remain for others to join"


@pytest.mark.seeds(8)
def test_schedule_round_trips_through_yaml(seed: int) -> None:
    made = schedule(seed)
    check_scenario(made, "sim")
    assert load_text(to_yaml(made)) == made


@pytest.mark.seeds(8)
def test_schedule_ends_with_links_healed_and_nodes_resumed(seed: int) -> None:
    steps = schedule(seed).steps
    assert steps[-1].word == "heal"
    assert steps[-1].args == HealStep()
    paused: dict[str, None] = {}
    for step in steps:
        for name in getattr(step.args, "target", ()):
            if step.word == "pause":
                paused[name] = None
            elif step.word in ("resume", "kill"):
                paused.pop(name, None)
    assert not paused


def test_schedules_vary_in_their_step_kinds() -> None:
    used = [frozenset(step.word for step in schedule(seed).steps) for seed in range(300)]
    assert frozenset[str]().union(*used) == set(TROUBLE)
    assert len(set(used)) > 200
    assert max(len(schedule(seed).steps) for seed in range(300)) <= STEPS_MAX + 2


def test_base_steps_come_first_and_base_checks_are_dropped() -> None:
    pause = TimedStep(PauseStep(("node-2",)), at=3.0)
    base = Scenario("b", "", BASE.cluster, BASE.network, (pause,), BASE.expect)
    for seed in range(30):
        made = schedule(seed, base)
        assert made.steps[0] == pause
        assert [one.word for one in made.expect] == ["invariants", "converged"]
        touched = [s.word for s in made.steps[1:] if "node-2" in getattr(s.args, "target", ())]
        assert "pause" not in touched[:1], "the node is already paused"


def test_serf_steps_are_omitted_for_non_serf_products() -> None:
    loki = load_text("cluster: {nodes: 3, product: loki}\nduration: 5s\nexpect: [converged: ]")
    for seed in range(8):
        check_scenario(schedule(seed, loki), "sim")
