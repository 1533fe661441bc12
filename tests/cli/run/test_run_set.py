"""`swimnomad run --set`."""

import pytest

from tests.cli.cli_support import CommandLine


@pytest.fixture
def run(capsys, monkeypatch, tmp_path):
    path = tmp_path / "pause.yaml"
    path.write_text("steps: [{at: 2s, pause: {target: node-1, for: 1s}}]\nexpect: [{flaps: 0}]")
    return lambda *words: CommandLine(capsys, monkeypatch)("run", str(path), *words)


def test_values_replace_those_of_the_file(run):
    result = run(
        "--set", "cluster.nodes=3", "--set", "steps[0].pause.for=30s", "--json", "-"
    ).json()
    assert (result["nodes"], result["flaps"]) == (3, 1)


def test_argument_can_be_set_on_a_step_whose_value_is_true(run):
    outcome = run("--set", "steps={loss: true}", "--set", "steps[0].loss.for=1s")
    assert (outcome.status, outcome.err) == (0, "")


def test_command_that_repeats_a_failed_seed_has_the_values(run):
    outcome = run("--set", "steps[0].pause.for=30s", "--seeds", "1..2", "--jobs", "1")
    assert "--set 'steps[0].pause.for=30s' --seed 1" in " ".join(outcome.out.split())


@pytest.mark.parametrize(
    ("setting", "complaint"),
    [
        ("cluster.nodes=3,5", "expected one value"),
        ("nodes=3", "did you mean 'cluster.nodes'"),
        ("steps[0].pause.for=long", "--set steps[0].pause.for"),
        ("cluster.app=shop:main", "--allow-commands"),
    ],
)
def test_invalid_value_is_rejected(run, setting, complaint):
    outcome = run("--set", setting)
    assert outcome.status == 2
    assert complaint in outcome.err
