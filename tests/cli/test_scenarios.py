"""Listing, showing, copying, running and completing the built-in scenarios."""

import json
import os
import shlex
import subprocess
import sys
from pathlib import Path

import pytest
from click.shell_completion import ShellComplete

from swimnomad.cli.root import LINES, root
from swimnomad.scenario.files import shipped as shipped_module
from swimnomad.scenario.files.loader import load_scenario
from swimnomad.scenario.files.shipped import library_folder, scenario_names, schema_path
from tests.cli.cli_support import CommandLine

HOLDS = """\
cluster: {nodes: 3, profile: lan}
duration: 2s
expect:
  - false-positives: 0
"""
FAILS = """\
cluster: {nodes: 3, profile: lan}
duration: 2s
expect:
  - status: {of: node-1, as: failed}
    at: 1s
"""


@pytest.fixture
def swimnomad(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> CommandLine:
    """Return a command runner in an empty directory."""
    monkeypatch.chdir(tmp_path)
    return CommandLine(capsys, monkeypatch)


def test_list_shows_every_scenario_and_its_lesson(swimnomad: CommandLine) -> None:
    outcome = swimnomad("scenarios")
    assert (outcome.status, outcome.err) == (0, "")
    rows = [line.split(maxsplit=1) for line in outcome.out.splitlines() if line.startswith("  ")]
    listed = dict(rows)
    assert sorted(listed) == sorted(scenario_names())
    assert listed["kill-one"] == "One server crashes. How long until all peers know?"
    assert listed["clock-jump"].endswith("(meant for sim)")
    assert outcome.out.startswith("Crashes and restarts:\n")


def test_json_includes_each_scenario_path(swimnomad: CommandLine) -> None:
    found = swimnomad("scenarios", "--json").json()
    assert [one["name"] for one in found if one["topic"] == "clusters to explore"] == [
        "explore-base",
        "explore-recovery",
        "explore-servers",
    ]
    assert all(Path(one["path"]).is_file() for one in found)


def test_show_also_prints_network_files(swimnomad: CommandLine) -> None:
    assert "stalls: " in swimnomad("scenarios", "show", "stalling-mesh").out
    assert swimnomad("scenarios", "copy", "stalling-mesh").status == 2


def test_show_prints_the_file(swimnomad: CommandLine) -> None:
    assert swimnomad("scenarios", "show", "kill-one").out == (
        (library_folder() / "kill-one.yaml").read_text()
    )


def test_copied_scenario_runs_and_includes_schema(swimnomad: CommandLine, tmp_path: Path) -> None:
    outcome = swimnomad("scenarios", "copy", "filling-buffer")
    assert (outcome.status, outcome.err) == (0, "")
    assert sorted(str(one.relative_to(tmp_path)) for one in tmp_path.rglob("*.*")) == [
        "filling-buffer.yaml",
        "scenario.schema.json",
        "traces/filling-buffer.txt",
    ]
    head, _, rest = (tmp_path / "filling-buffer.yaml").read_text().partition("\n")
    # Editors resolve the path relative to the file.
    named = head.removeprefix("# yaml-language-server: $schema=")
    assert json.loads((tmp_path / named).read_text()) == json.loads(schema_path().read_text())
    original = library_folder() / "filling-buffer.yaml"
    assert rest == original.read_text()
    assert load_scenario(tmp_path / "filling-buffer.yaml") == load_scenario(original)
    command = outcome.out.splitlines()[-1].partition("run it:")[2]
    assert shlex.split(command) == ["swimnomad", "run", "filling-buffer.yaml"]


def test_copy_is_written_to_the_given_path(swimnomad: CommandLine, tmp_path: Path) -> None:
    assert swimnomad("scenarios", "copy", "kill-one", "new/mine.yaml").status == 0
    assert swimnomad("scenarios", "copy", "kill-one.yaml", "new").status == 0
    assert swimnomad("scenarios", "copy", "hosts/hundred-hosts").status == 0
    found = sorted(str(one.relative_to(tmp_path)) for one in tmp_path.rglob("*.yaml"))
    assert found == ["hundred-hosts.yaml", "new/kill-one.yaml", "new/mine.yaml"]


def test_copy_never_overwrites_a_file(swimnomad: CommandLine, tmp_path: Path) -> None:
    (tmp_path / "kill-one.yaml").write_text("mine")
    swimnomad("scenarios", "copy", "kill-one").assert_usage_error(
        "kill-one.yaml: it already exists"
    )
    (tmp_path / "scenario.schema.json").write_text("{}")
    swimnomad("scenarios", "copy", "churn").assert_usage_error("schema.json: it already exists")
    assert sorted(one.name for one in tmp_path.iterdir()) == [
        "kill-one.yaml",
        "scenario.schema.json",
    ]
    assert (tmp_path / "kill-one.yaml").read_text() == "mine"


def test_unknown_name_gets_a_suggestion(swimnomad: CommandLine) -> None:
    for words in (["run"], ["compare"], ["explore"], ["scenarios", "copy"], ["scenarios", "show"]):
        swimnomad(*words, "kil-one").assert_usage_error("kil-one", "did you mean 'kill-one'?")


@pytest.mark.parametrize("path", ["scenarios/kill-one.yaml", "kill_one.yml"])
def test_missing_file_suggests_a_built_in_scenario(swimnomad: CommandLine, path: str) -> None:
    swimnomad("run", path).assert_usage_error(f"{path}: No such file; did you mean 'kill-one'?")


@pytest.mark.parametrize("name", ["kill-one", "kill-one.yaml"])
def test_run_falls_back_to_built_in_scenario_if_no_file_exists(
    swimnomad: CommandLine, tmp_path: Path, name: str
) -> None:
    result = swimnomad("run", name, "--json", "-").json()
    assert (result["scenario"], result["passed"], result["nodes"]) == ("kill-one", True, 5)
    (tmp_path / name).write_text(HOLDS)
    assert swimnomad("run", name, "--json", "-").json()["nodes"] == 3


def test_directory_takes_precedence_over_a_built_in_name(
    swimnomad: CommandLine, tmp_path: Path
) -> None:
    (tmp_path / "kill-one").mkdir()
    swimnomad("run", "kill-one").assert_usage_error("kill-one: Is a directory")


def test_repro_command_uses_built_in_name(
    swimnomad: CommandLine, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    shipped = tmp_path / "shipped"
    shipped.mkdir()
    (shipped / "fails.yaml").write_text(FAILS)
    monkeypatch.setattr("swimnomad.cli.simulate.scenario_file.scenario_names", lambda: ("fails",))
    monkeypatch.setattr(shipped_module, "library_folder", lambda: shipped)
    monkeypatch.setattr(shipped_module, "scenario_names", lambda: ("fails",))
    outcome = swimnomad("run", "fails", "--seeds", "4..5", "--jobs", "1")
    assert outcome.status == 1
    assert outcome.out.endswith("repeat: swimnomad run fails --on sim --seed 4\n")


def completions(*words: str) -> list[str]:
    """Return the shell completions for the last word."""
    completion = ShellComplete(root, {}, "swimnomad", "_SWIMNOMAD_COMPLETE")
    *before, incomplete = words
    return [
        item.value if item.type == "plain" else item.type
        for item in completion.get_completions(before, incomplete)
    ]


def test_completion_offers_commands() -> None:
    assert completions("") == list(LINES)
    assert completions("sce") == ["scenarios"]
    assert completions("scenarios", "c") == ["copy"]
    assert "--version" in completions("--")


@pytest.mark.parametrize("command", ["run", "compare", "explore"])
def test_completion_offers_scenarios_and_files(
    command: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    (tmp_path / "kittens").mkdir()
    for name in ("kill-mine.yaml", "kill.txt", ".kill.yaml"):
        (tmp_path / name).touch()
    assert completions(command, "ki") == ["kill-one", "kill-mine.yaml", "kittens/"]
    # If no name has this prefix, the shell completes file names itself.
    assert completions(command, "kit") == ["file"]
    assert completions(command, "") == [*scenario_names(), "kill-mine.yaml", "kittens/"]


def test_name_only_arguments_have_no_file_completion() -> None:
    assert completions("scenarios", "copy", "two-c") == [
        "two-clusters-labels",
        "two-clusters-merge",
    ]
    assert completions("scenarios", "show", "nope") == []


def test_shell_completion_works_end_to_end() -> None:
    """Request completions the way the generated Bash completion script does."""
    words = {"COMP_WORDS": "swimnomad run kil", "COMP_CWORD": "2"}
    done = subprocess.run(
        [sys.executable, "-c", "from swimnomad.cli import main; main()"],
        env={**os.environ, **words, "_SWIMNOMAD_COMPLETE": "bash_complete"},
        capture_output=True,
        text=True,
        check=False,
    )
    assert (done.returncode, done.stdout, done.stderr) == (0, "plain,kill-one\n", "")
