"""`--junit` of `run` and `explore`, as junitparser reads it, and `Result.assert_passed`."""

import json
import re
from pathlib import Path
from xml.etree import ElementTree

import pytest
from junitparser import Error, Failure, JUnitXml, Skipped

from swimnomad.scenario.run import run_file
from swimnomad.tools.explore.repertoire import RECOVERY_FAULTS
from tests.cli.cli_support import CommandLine
from tests.tools.explore import undone_fixes

HOW_TO = Path(__file__).parents[3] / "docs" / "how-to" / "ci.md"
ONE_FAILS = """
cluster: {nodes: 3, start: converged}
steps: [{kill: node-3, id: crash}]
expect:
  - {detected: , within: 1s, of: crash}
  - {false-positives: 0}
  - {false-positives: 0}
"""


@pytest.fixture
def command(capsys, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    Path("s.yaml").write_text(ONE_FAILS)
    return CommandLine(capsys, monkeypatch)


def outcomes(suite):
    return [type(case.result[0]) if case.result else None for case in suite]


def test_each_check_is_a_case_and_a_failure_says_how_to_repeat_it(command):
    assert command("run", "s.yaml", "--seed", "4", "--junit", "j.xml").status == 1
    report = JUnitXml.fromfile("j.xml")
    (suite,) = report
    assert (report.tests, report.failures, suite.name) == (3, 1, "s.yaml seed 4")
    assert outcomes(suite) == [Failure, None, None]
    names = [case.name for case in suite]
    assert len(set(names)) == 3
    assert names[0].startswith("detected: ")
    assert "repeat: swimnomad run s.yaml --on sim --seed 4" in next(iter(suite)).result[0].text


def test_each_scenario_and_seed_is_a_suite(command):
    command("run", "s.yaml", "kill-one", "--seeds", "1..2", "--jobs", "1", "--junit", "j.xml")
    suites = {suite.name: suite.failures for suite in JUnitXml.fromfile("j.xml")}
    assert suites == {
        "s.yaml seed 1": 1,
        "s.yaml seed 2": 1,
        "kill-one seed 1": 0,
        "kill-one seed 2": 0,
    }


def cases_of(path):
    return [case.attrib for case in ElementTree.parse(path).iter("testcase")]


def test_classname_splits_at_its_last_dot_into_scenario_and_seed(command):
    Path("v1.2.yaml").write_text(ONE_FAILS)
    command("run", "v1.2.yaml", "kill-one", "--seed", "4", "--jobs", "1", "--junit", "j.xml")
    groups = {tuple(case["classname"].rsplit(".", 1)) for case in cases_of("j.xml")}
    assert groups == {("v1.2.yaml", "seed 4"), ("kill-one", "seed 4")}


def test_times_of_the_cases_add_up_to_that_of_the_run(command):
    command("run", "s.yaml", "--junit", "j.xml", "--json", "r.json")
    total = sum(float(case["time"]) for case in cases_of("j.xml"))
    seconds = json.loads(Path("r.json").read_text())["wall_seconds"]
    assert total == pytest.approx(seconds, abs=1e-5)


@pytest.mark.parametrize(
    ("word", "file"), [("./s.yaml", "s.yaml"), ("{}/s.yaml", "s.yaml"), ("kill-one", None)]
)
def test_file_of_a_case_is_relative_and_omitted_for_a_built_in_scenario(command, word, file):
    command("run", word.format(Path.cwd()), "--junit", "j.xml")
    assert {case.get("file") for case in cases_of("j.xml")} == {file}


def test_run_without_checks_does_not_pass(command):
    Path("s.yaml").write_text("{cluster: {nodes: 3, start: converged}, duration: 1s}")
    command("run", "s.yaml", "--junit", "j.xml")
    (suite,) = JUnitXml.fromfile("j.xml")
    assert outcomes(suite) == [Skipped]


def test_markup_and_control_characters_stay_text(command):
    name = '<a>&"]]>\x1b\x00\ufffe'
    quoted = json.dumps(name)
    steps, checks = f"event: {quoted}", f"{{event-delivered: {quoted}, within: 1ms}}"
    text = f"{{cluster: {{nodes: 9, start: converged}}, steps: [{steps}], expect: [{checks}]}}"
    Path("<b>\x1b.yaml").write_text(text)
    assert command("run", "<b>\x1b.yaml", "--junit", "j.xml").status == 1
    (suite,) = JUnitXml.fromfile("j.xml")
    (case,) = suite
    assert suite.name == r"<b>\x1b.yaml seed 1"
    assert r'<a>&"]]>\x1b\x00\ufffe' in case.name


def test_report_does_not_overwrite_the_scenario(command):
    assert command("run", "s.yaml", "--junit", "s.yaml").status == 2
    assert Path("s.yaml").read_text() == ONE_FAILS


def explored(command, cluster, steps, *options):
    Path("s.yaml").write_text(f"{{cluster: {{{cluster}}}, steps: [{steps}]}}")
    status = command("explore", "s.yaml", "--jobs", "1", "--junit", "j.xml", *options).status
    (suite,) = JUnitXml.fromfile("j.xml")
    return status, dict(zip((case.name for case in suite), outcomes(suite), strict=True))


def test_search_passes_the_invariants_that_it_checked(command):
    status, cases = explored(command, "nodes: 3", "", "--runs", "2")
    assert (status, set(cases.values())) == (0, {None})
    assert "false-death" in cases
    assert "election-safety" not in cases
    places = {(case["classname"], case["file"]) for case in cases_of("j.xml")}
    assert places == {("s.yaml.explore", "s.yaml")}


def test_search_with_an_unknown_outcome_passes_nothing(command):
    status, cases = explored(command, "nodes: 3", "kill: node-2, pause: random 3", "--runs", "2")
    assert (status, set(cases.values())) == (1, {Error})
    assert all(error.text for error in ElementTree.parse("j.xml").iter("error"))


@pytest.mark.long
def test_violation_is_a_failure(command, monkeypatch):
    undone_fixes.upgraded_server_keeps_its_address_id(monkeypatch)
    cluster = "nodes: 3, raft: true, raft-protocol: 2"
    others = [f"--exclude={name}" for name in RECOVERY_FAULTS if name not in ("upgrade", "pause")]
    status, cases = explored(command, cluster, "recover: 20s", "--runs", "60", "--first", *others)
    assert (status, cases.pop("recovery"), set(cases.values())) == (1, Failure, {Skipped})


def test_assert_passed_names_the_failed_checks_only(command):
    with pytest.raises(AssertionError) as raised:
        run_file("s.yaml", seed=4).assert_passed()
    first, second, third = str(raised.value).splitlines()
    assert first == "s failed on sim with seed 4"
    assert second.startswith("FAIL  detected: ")
    assert "expected: " in third


FIRST_ON_NODE_24 = {
    "actions/checkout": 5,
    "actions/setup-go": 6,
    "actions/setup-python": 6,
    "actions/upload-artifact": 6,
    "mamba-org/setup-micromamba": 3,
}
"""The first major version of each action whose action.yml has `using: node24`."""


def test_github_actions_in_the_manual_and_the_workflows_run_on_node_24():
    root = HOW_TO.parents[2]
    files = [root / "README.md", *root.glob("docs/**/*.md"), *root.glob(".github/**/*.yml")]
    used = re.findall(r"\buses: (\S+)@v(\d+)", "".join(file.read_text() for file in files))
    assert used
    assert [action for action, major in used if int(major) < FIRST_ON_NODE_24[action]] == []


def test_pytest_example_of_the_manual_passes(command):
    page = HOW_TO.read_text()
    Path("our-settings.yaml").write_text(re.search(r"(?s)```yaml\n(# our-.*?)```", page)[1])
    names = {}
    exec(re.search(r"(?s)```python\n(.*?)```", page)[1], names)
    for seed in range(1, 6):
        assert names["test_crash_is_detected_in_time"](seed) is None
