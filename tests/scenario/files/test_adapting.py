"""`adapt` changes each time and target once, changes nothing else, and reports what it did."""

import re

import pytest

from swimnomad.errors import ConfigError, UsageError
from swimnomad.scenario.files.loader import load_text
from swimnomad.tools.sweep.grid import Grid
from swimnomad.tools.sweep.settings import Setting


@pytest.fixture
def adapted(tmp_path):
    def load(text, rules="{}", **cluster):
        path = tmp_path / "case.yaml"
        path.write_text(f"{{adapt: {rules}, {text}}}")
        settings = [Setting(f"cluster.{key}", (str(cluster[key]),)) for key in cluster]
        grid = Grid(path, settings)
        return grid.scenario(next(iter(grid)))

    return load


def targets(scenario):
    return [step.args.target for step in scenario.steps]


def test_aliased_limit_is_extended_once(adapted):
    text = "steps: [kill: node-2], expect: [&x {detected: , within: 10s}, *x]"
    assert [check.within for check in adapted(text, product="nomad").expect] == [90, 90]


def test_value_shared_by_a_limit_and_a_wait_is_extended_only_as_the_limit(adapted):
    text = "steps: [{at: &t 10s, kill: node-2}], expect: [{detected: , within: *t}]"
    scenario = adapted(text, product="nomad")
    assert (scenario.steps[0].at, scenario.expect[0].within) == (10, 90)


@pytest.mark.parametrize(("change", "election"), [({"product": "consul"}, 75), ({"nodes": 30}, 10)])
def test_timeout_of_a_wait_for_a_leader_follows_raft(adapted, change, election):
    steps = (
        "{after: leader, timeout: 10s, kill: node-2}",
        "{after: converged, timeout: 10s, restart: node-2}",
        "rolling: {steps: [restart: each], wait: leader, timeout: 10s}",
    )
    text = f"cluster: {{nodes: 5, raft: true}}, steps: [{', '.join(steps)}]"
    checks = "[{leader: , within: 10s}, {converged: , within: 10s}]"
    scenario = adapted(f"{text}, expect: {checks}", **change)
    kill, restart, rolling = scenario.steps
    assert kill.timeout == rolling.args.timeout == scenario.expect[0].within == election
    assert restart.timeout == scenario.expect[1].within != election


def test_text_that_looks_like_a_limit_or_a_node_is_kept(adapted):
    step = "{tags: {target: node-6, set: {timeout: 5s, peer: node-6}}, id: node-6}"
    check = "{converged: , within: 10s, of: node-6}"
    text = f"cluster: {{nodes: 6}}, steps: [{step}], expect: [{check}]"
    scenario = adapted(text, nodes=4, product="serf")
    assert targets(scenario) == [("node-4",)]
    assert scenario.steps[0].args.set == {"timeout": "5s", "peer": "node-6"}
    assert scenario.steps[0].id == scenario.expect[0].of == "node-6"


@pytest.mark.parametrize(
    ("cluster", "old", "new"),
    [
        ("zones: {a: 3, b: 3}", "a-3", "a-2"),
        ("regions: {a: 3, b: 3}", "a-3", "a-2"),
        ("nodes: [x1, x2, x3, y1, y2, y3]", "x3", "x2"),
        ("nodes: 6", "s6", "node-4"),
        ("zones: {a: 3, b: 3}", "s5", "b-2"),
    ],
)
def test_missing_node_is_replaced_by_a_similar_one_with_a_note(adapted, cluster, old, new):
    scenario = adapted(f"cluster: {{{cluster}}}, steps: [kill: {old}]", nodes=4)
    assert targets(scenario) == [(new,)]
    assert f"To fit the new size, the run replaced {old} with {new}." in scenario.notes


def test_both_names_of_a_node_get_one_substitute_that_has_no_other_part(adapted):
    text = "cluster: {nodes: 6}, steps: [kill: s6, pause: s4, restart: node-6]"
    assert targets(adapted(text, nodes=4)) == [("node-3",), ("node-4",), ("node-3",)]


def test_too_few_nodes_for_the_named_ones_are_refused(adapted):
    with pytest.raises(UsageError, match="needs at least 3 nodes"):
        adapted("cluster: {nodes: 6}, steps: [kill: [s1, s5, s6]]", nodes=2)


def test_targets_are_replaced_in_loops_short_forms_and_the_network(adapted):
    network = "{links: [{between: [node-1, node-6], loss: 1%}]}"
    loop = "{times: 2, steps: {partition: [[s1], [s2], [s6]]}}"
    text = f"cluster: {{nodes: 6}}, network: {network}, steps: [repeat: {loop}]"
    scenario = adapted(text, nodes=4)
    assert scenario.steps[0].args.steps[0].args.groups == (("node-4",),)
    assert scenario.network.links[0].between == ("node-1", "node-4")


@pytest.mark.parametrize("target", ['"s[1-2]"', '"node-[1-2]"', "[s1, node-2]"])
def test_group_keeps_its_fraction_under_any_name(adapted, target):
    text = f"cluster: {{nodes: 4}}, steps: [kill: {target}]"
    scenario = adapted(text, '{groups: ["s[1-2]"]}', nodes=6)
    assert targets(scenario) == [("node-1", "node-2", "node-3")]
    assert "with node-1, node-2 and node-3" in scenario.notes[0]


def test_role_is_kept_although_it_has_the_nodes_of_a_group(adapted):
    text = 'cluster: {nodes: 6, servers: 3}, steps: [pause: servers, kill: "node-[1-3]"]'
    roles, group = targets(adapted(text, '{groups: ["node-[1-3]"]}', nodes=8))
    assert (roles, len(group)) == (("servers",), 4)


def test_unknown_group_is_refused_and_an_unused_one_is_noted(adapted):
    text = "cluster: {nodes: 4}, steps: [kill: node-1]"
    with pytest.raises(UsageError, match=r"adapt\.groups: expected names .* got 'nope'"):
        adapted(text, "{groups: [nope]}", nodes=6)
    assert "No target selects the group s2" in adapted(text, "{groups: [s2]}", nodes=6).notes[0]


@pytest.mark.parametrize(
    ("cluster", "size", "names"),
    [
        ("nodes: [alpha, beta, gamma]", 6, "alpha beta gamma node-4 node-5 node-6"),
        ("nodes: [alpha, beta, gamma]", 2, "alpha beta"),
        ("nodes: [web3, web20]", 4, "web3 web20 web4 web5"),
        ("zones: {a: [n1, n3], b: [n2, n4]}", 6, "n1 n3 n5 n2 n4 n6"),
    ],
)
def test_listed_nodes_keep_their_names(adapted, cluster, size, names):
    first = names.split()[0]
    scenario = adapted(f"cluster: {{{cluster}}}, steps: [kill: {first}]", nodes=size)
    assert list(scenario.cluster.node_places) == names.split()
    assert targets(scenario) == [(first,)]


@pytest.mark.parametrize("sides", ["[[s1, s2]]", "[[s1, s2], [s3]]", "[[s1], [s2], [s3]]"])
def test_corrected_line_for_a_partition_has_the_same_sides(sides):
    with pytest.raises(ConfigError) as raised:
        load_text(f"steps: [{{partition: {sides}, for: 20s}}]")
    corrected = re.search("write `(.+)`", str(raised.value))[1]
    plain, timed = load_text(f"steps: [partition: {sides}, {corrected}]").steps
    assert timed.args.lasting == 20
    for field in ("side", "against", "groups"):
        assert getattr(timed.args, field) == getattr(plain.args, field)
