"""Messages that users have misread say what happened, and what to do."""

from pathlib import Path

import pytest

from swimnomad.scenario.spec.units import show_fraction
from tests.cli.cli_support import CommandLine

CAPTURES = Path(__file__).parents[1] / "tools" / "captures" / "inputs"
BAD_GROUPS = """
cluster: {nodes: 7, product: nomad, start: converged}
steps:
  - partition: {side: [node-1, node-2], groups: [[node-3, node-4], [node-5, node-6, node-7]]}
expect:
  - leader: true
"""


@pytest.fixture
def swimnomad(capsys, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    return CommandLine(capsys, monkeypatch)


@pytest.fixture
def run(swimnomad):
    def run_text(text, *options):
        Path("a.yaml").write_text(text)
        return swimnomad("run", "a.yaml", *options)

    return run_text


def words(text):
    return " ".join(text.split())


def test_error_in_a_step_does_not_hide_the_assumed_servers(run):
    run(BAD_GROUPS).assert_usage_error("partition.groups", "list of lists")
    assert "requires Raft" not in run(BAD_GROUPS).err


def test_groups_without_a_side_point_to_the_list_of_lists(run):
    outcome = run("cluster: {nodes: 3}\nsteps: [partition: {groups: [[node-1], [node-2]]}]")
    outcome.assert_usage_error("partition: [[a, b], [c], [d]]")


@pytest.mark.parametrize("target", ["not node-3", "all but node-3", "'!node-3'", "except node-3"])
def test_excluded_node_is_not_suggested(run, target):
    outcome = run(f"cluster: {{nodes: 5}}\nsteps: [kill: {target}]")
    outcome.assert_usage_error("to exclude nodes, list the others")
    assert "did you mean" not in outcome.err


@pytest.mark.parametrize("name", ["consul.pcap", "dskit.pcap.gz"])
def test_report_of_a_capture_points_to_replay(swimnomad, name):
    outcome = swimnomad("report", str(CAPTURES / name), "--output", "page.html")
    outcome.assert_usage_error("packet capture", "swimnomad replay", "--packets")


def test_help_has_the_status_of_an_unknown_check(swimnomad):
    assert "1 if one fails or is unknown" in words(swimnomad("run", "--help").out)


@pytest.mark.parametrize(
    ("fraction", "below", "text"),
    [(0.98996, 0.99, "98.996%"), (0.5, 0.99, "50%"), (0.99, 0.99, "99%"), (0.99996, 1, "99.996%")],
)
def test_fraction_is_not_rounded_up_to_its_limit(fraction, below, text):
    assert show_fraction(fraction, below) == text


def test_failed_delivery_does_not_read_as_a_pass(run):
    out = run(
        "cluster: {product: memberlist, nodes: 5, start: converged}\n"
        "steps: [broadcast: {count: 200, size: 500B}]\nexpect: [{delivered: 99%, within: 1s}]"
    ).out
    assert "200 updates reached only " in words(out)


def test_unchanged_leader_is_not_agreed_on_late(swimnomad):
    out = words(swimnomad("run", "demo").out)
    assert "remained the leader, and s3 followed it after" in out
    assert "agreed on" not in out


def test_traffic_names_rejoins_as_its_main_cause(run):
    cluster = "{product: mimir, nodes: 10, start: converged, overrides: {rejoin_interval: 2s}}"
    out = words(run(f"cluster: {cluster}\nduration: 20s").out)
    percentage = out.partition("by cause, ")[2].partition("% of the bytes were push/pulls and rej")
    assert float(percentage[0]) > 80


def test_only_a_restarted_node_is_narrated_as_rejoining(swimnomad, run):
    steps = "steps: [partition: {side: node-1, for: 40s}]\nduration: 2m"
    healed = run(f"cluster: {{nodes: 4, start: converged}}\n{steps}", "--narrate").out
    assert "corrects its entry in a peer's list" in healed
    assert "rejoins with" not in healed
    assert "s3 rejoins with incarnation" in swimnomad("run", "demo", "--narrate").out
