"""Gossip labels isolate clusters on a shared network, both simulated and live."""

from pathlib import Path

import pytest

from swimnomad.errors import ConfigError, UsageError
from swimnomad.live.cluster.spec import ClusterSpec as LocalSpec
from swimnomad.live.cluster.stored import StoredCluster
from swimnomad.scenario.facts.nodes import LabelChanged
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.files.writing import to_yaml
from swimnomad.scenario.launching.building import NO_JOURNAL
from swimnomad.scenario.launching.sim import simulated_run
from swimnomad.scenario.results.result import Result
from swimnomad.scenario.run import run_file, run_scenario
from swimnomad.scenario.running.playing import Player
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.scenario.steps.boots import RestartStep
from tests.scenario.feed import Feed

EXPECT = "duration: 30s\nexpect: [{false-positives: 0, always: true}]\n"
TWO = "nodes: [a-1, a-2, b-1, b-2], labels: {red: a-*, blue: b-*}"
APART = """
  - status: {of: "b-*", as: none, seen-by: [a-1]}
    always: true
  - status: {of: [a-1], as: none, seen-by: "b-*"}
    always: true
"""


def run(text: str) -> Result:
    return run_scenario(load_text(text), options=NO_JOURNAL)


def check_results(result: Result) -> list[tuple[str, bool]]:
    return [(check.name, check.passed) for check in result.checks]


def test_labels_round_trip() -> None:
    text = f"""
cluster: {{{TWO}}}
steps:
  - {{at: 1s, kill: [a-1, a-2]}}
  - {{restart: {{target: a-1, label: blue}}}}
  - {{restart: {{target: a-2, label: ''}}}}
{EXPECT}"""
    loaded = load_text(text)
    assert loaded.cluster.labels == {"red": ("a-*",), "blue": ("b-*",)}
    _, moved, freed = (step.args for step in loaded.steps)
    assert isinstance(moved, RestartStep)
    assert isinstance(freed, RestartStep)
    assert (moved.label, freed.label) == ("blue", "")
    assert load_text(to_yaml(loaded)).cluster == loaded.cluster
    assert load_text(to_yaml(loaded)).steps == loaded.steps


def test_labels_match_nodes_by_name_and_glob() -> None:
    cluster = ScenarioCluster(labels={"red": ("a-*", "x"), "blue": ("b",)})
    names = ("a-1", "a-99", "x", "b", "b-1")
    assert [cluster.label_of(name) for name in names] == ["red", "red", "red", "blue", ""]


@pytest.mark.parametrize(
    ("text", "line", "message"),
    [
        (
            "cluster:\n  labels: {red: c-*}\n",
            2,
            "labels.red: 'c-*' matches no node; expected node names or globs",
        ),
        (
            "cluster:\n  labels: {red: random}\n",
            2,
            "labels.red: 'random' matches no node; expected node names or globs",
        ),
        ("cluster:\n  labels: {red: }\n", 2, "labels.red: expected node names or globs, got none"),
        (
            "cluster:\n  labels: {'': node-1}\n",
            2,
            "expected 1 to 255 bytes of UTF-8 text, got an empty label",
        ),
        ("cluster:\n  labels: red\n", 2, "cluster.labels: expected a mapping, got 'red'"),
        (
            "cluster:\n  labels:\n    red: node-*\n    blue: node-2\n",
            4,
            "labels.blue: node-2 already has the label 'red'; a node can have only one",
        ),
        (
            f"cluster:\n  labels: {{{'x' * 256}: node-1}}\n",
            2,
            "expected 1 to 255 bytes of UTF-8 text, got 256 bytes",
        ),
        (
            'cluster:\n  labels: {"\\uD800": node-1}\n',
            2,
            "cluster.labels.\\ud800: expected 1 to 255 bytes of UTF-8 text, got '\\ud800'",
        ),
        (
            f"steps:\n  - kill: node-1\n  - restart: {{target: node-1, label: {'ü' * 128}}}\n",
            3,
            "steps[1].restart.label: expected 1 to 255 bytes of UTF-8 text, got 256 bytes",
        ),
        (
            "cluster:\n  overrides: {label: red}\n",
            2,
            "overrides.label: cannot be set here; use cluster.labels",
        ),
        ("cluster:\n  overrides: {compat: safe}\n", 2, "cannot be set here; use cluster.compat"),
    ],
)
def test_label_error_includes_line_number(text: str, line: int, message: str) -> None:
    with pytest.raises(ConfigError) as caught:
        load_text(text + EXPECT)
    assert str(caught.value).startswith(f"scenario:{line}: ")
    assert message in str(caught.value)


@pytest.mark.parametrize("change", ["label: ''", "label: blue, data: empty"])
def test_invariants_pass_when_a_label_changes(change: str) -> None:
    """The node changes its label before it is suspected; later one node of each label is killed.

    The run is long enough to evaluate the `agreement` invariant.
    """
    scenario = load_text(f"""
cluster: {{nodes: [a-1, a-2, a-3, b-1, b-2], labels: {{red: a-*, blue: b-*}}}}
steps:
  - {{at: 5s, kill: a-2}}
  - restart: {{target: a-2, {change}}}
  - {{after: 20s, kill: [a-3, b-2]}}
  - {{after: 20s, restart: {{target: [a-3, b-2], address: new}}}}
duration: 8m
expect:
  - {{invariants: , always: true}}
  - converged:
""")
    result = run_scenario(scenario, options=NO_JOURNAL)
    assert result.passed, result.checks
    bound = scenario.cluster.bound(5)
    assert bound.address_change + bound.patience < scenario.duration - 45


@pytest.mark.parametrize("start", ["empty", "converged"])
def test_each_label_is_checked_as_a_separate_cluster(start: str) -> None:
    result = run(f"""
cluster: {{{TWO}, start: {start}}}
steps:
  - {{after: converged, timeout: 10s, kill: b-2, id: crash}}
duration: 60s
expect:{APART}
  - {{detected: , within: 30s, of: crash}}
  - {{dissemination: {{of: b-2, as: failed, max: 5s}}, of: crash}}
  - converged:
  - agree:
  - false-positives: 0
""")
    assert result.passed, result.checks
    assert result.detection.count == 1


def test_agree_fails_if_views_within_a_label_differ() -> None:
    result = run("""
cluster: {nodes: [a-1, a-2, a-3, b-1], labels: {red: a-*}}
steps:
  - {after: converged, partition: a-1}
  - {after: 30s, kill: a-3}
duration: 60s
expect: [agree: , converged: ]
""")
    assert check_results(result) == [("agree", False), ("converged", False)]


def test_agree_needs_two_nodes_with_the_same_label() -> None:
    text = "cluster: {nodes: [a, b], labels: {red: a, blue: b}}\nduration: 5s\nexpect: [agree: ]\n"
    (check,) = run(text).checks
    assert check.outcome == "unknown"
    assert check.measured.startswith("there was nothing to check")


MOVE = f"""
cluster: {{{TWO}}}
steps:
  - {{after: converged, kill: a-2}}
  - after: {{status: {{of: a-2, as: failed, seen-by: a-1}}}}
    restart: {{target: a-2, label: blue}}
duration: 75s
"""


@pytest.mark.parametrize("data", ["same", "empty"])
def test_relabelled_node_rejects_packets_from_its_old_cluster(data: str) -> None:
    text = MOVE.replace("label: blue", f"data: {data}, label: blue")
    scenario = load_text(f"""{text}
expect:{APART}
  - status: {{of: a-2, as: alive, seen-by: "b-*"}}
  - status: {{of: a-2, as: failed, seen-by: a-1}}
  - converged:
  - agree:
""")
    run = simulated_run(scenario, 1, NO_JOURNAL)
    backend, facts = run.backend, run.facts
    result = backend.complete(Player(run).play())
    assert result.passed, result.checks
    assert any(
        node == "a-2" and "label b'red' is not ours" in error
        for _, node, error in facts.messages.errors
    )


def test_unlabelled_node_is_in_neither_cluster() -> None:
    text = MOVE.replace("label: blue", "label: ''")
    result = run(f"{text}expect:{APART}\n  - converged:\n")
    assert result.passed, result.checks


def test_node_started_later_gets_the_label_matching_its_name() -> None:
    result = run("""
cluster: {nodes: [a-1, a-2], labels: {red: a-*, blue: [b-1, b-2]}}
steps:
  - {after: converged, start: {target: [b-1, b-2, a-3]}}
duration: 60s
expect:
  - status: {of: "b-*", as: none, seen-by: "a-*"}
  - status: {of: a-3, as: alive, seen-by: [a-1, a-2]}
  - status: {of: b-1, as: alive, seen-by: b-2}
  - converged:
""")
    assert result.passed, result.checks


def test_join_without_a_target_uses_nodes_with_the_same_label() -> None:
    result = run("""
cluster: {nodes: [a-1, b-1, b-2, b-3], labels: {red: a-*, blue: b-*}}
steps:
  - {after: converged, start: {target: late, join: false}}
  - {join: b-2}
  - {conflict: {target: b-3, for: 5s}}
  - {after: 10s, kill: b-1}
  - {after: 20s, force-leave: b-1}
  - {after: 5s, prune: b-1}
duration: 60s
expect:
  - status: {of: b-1, as: none, seen-by: [b-2, b-3]}
""")
    assert result.passed, result.checks


def test_joining_a_cluster_with_another_label_fails() -> None:
    text = f"cluster: {{{TWO}}}\nsteps:\n  - {{after: converged, join: {{target: a-1, to: b-1}}}}\n"
    result = run(f"{text}duration: 20s\nexpect: [converged: ]\n")
    assert result.checks[0].name == "step 1 (join)"
    assert "a-1 could not join" in result.checks[0].measured


def test_failure_of_a_relabelled_member_is_not_a_false_positive() -> None:
    feed = Feed("abc", labels={"a": "red", "b": "red", "c": "blue"})
    facts = feed.facts
    assert facts.lists.views == {"a": {"b": "alive"}, "b": {"a": "alive"}, "c": {}}
    assert facts.lists.converged.wrong == 0
    assert facts.nodes.running_with("a") == ["a", "b"]
    feed.lives(1.0, "b", "killed")
    (kill,) = facts.detection.kills
    assert [list(one.peers) for one in facts.detection.observers(kill, kill.subjects)] == [["a"]]
    feed.emit(LabelChanged(1.0, "b", "blue"))
    feed.lives(2.0, "b", "running")
    assert [(o, s) for o, s, _ in facts.lists.converged.differences("abc")] == [
        ("a", "b"),
        ("b", "c"),
        ("c", "b"),
    ]
    feed.see(3.0, "a", "b", "failed")
    feed.see(3.0, "c", "b", "alive")
    feed.see(3.0, "b", "c", "alive")
    assert facts.lists.converged.wrong == 0
    feed.see(14.0, "c", "b", "failed")
    assert [report.observer for report in facts.failures.examples.values()] == ["c"]


def test_local_cluster_needs_labels_for_all_nodes_or_none(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match=r"expected 2 labels .* or none, got 1"):
        StoredCluster.create(LocalSpec(count=2, labels=("red",)), tmp_path)


@pytest.mark.live
@pytest.mark.real_clock
def test_labels_isolate_real_agents(tmp_path: Path) -> None:
    """A restarted agent uses its new label, and its old cluster can no longer reach it."""
    path = tmp_path / "apart.yaml"
    path.write_text(f"""
cluster: {{{TWO}}}
steps:
  - {{kill: a-2, id: crash}}
  - after: {{status: {{of: a-2, as: failed, seen-by: a-1}}}}
    restart: {{target: a-2, label: blue}}
  - {{after: converged, timeout: 20s, join: {{target: [b-1], to: a-2}}}}
  - {{join: {{target: a-1, to: a-2}}}}
expect:{APART}
  - {{detected: , within: 30s, of: crash}}
  - converged:
  - agree:
""")
    result = run_file(path, on="live")
    failed, *others = result.checks
    assert (failed.name, failed.passed) == ("step 4 (join)", False)
    assert "a-1 could not join" in failed.measured
    # The failed step has ended the run, so a check without a time limit may be unknown.
    assert not [check for check in others if check.outcome == "failed"]
    assert "detected" in {check.name for check in others if check.passed}
