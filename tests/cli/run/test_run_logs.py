"""`swimnomad run --logs`: the logs of simulated nodes."""

from pathlib import Path

import pytest

from swimnomad.scenario.backends.sim import log_files
from tests.cli.cli_support import CommandLine

SCENARIO = """
cluster: {nodes: 5, profile: lan, compat: upstream}
steps:
  - {after: converged, pause: {target: node-3, for: 10s}}
  - {after: 20s, kill: node-4}
  - {after: 15s, leave: node-5}
duration: 70s
"""


@pytest.fixture
def run(capsys, monkeypatch, tmp_path):
    (tmp_path / "incident.yaml").write_text(SCENARIO)
    monkeypatch.chdir(tmp_path)
    command = CommandLine(capsys, monkeypatch)
    return lambda *words: command("run", "incident.yaml", *words)


def read(directory: str) -> dict[str, str]:
    return {path.stem: path.read_text() for path in sorted(Path(directory).iterdir())}


def test_node_logs_match_memberlist_output(run):
    run("--logs", "logs")
    logs = read("logs")
    everything = "".join(logs.values())
    assert list(logs) == [f"node-{number}" for number in range(1, 6)]
    for name in ("node-3", "node-4"):
        assert f"[INFO] memberlist: Suspect {name}.global has failed, no acks" in everything
        assert f"[INFO] memberlist: Marking {name}.global as failed, suspect timeout" in everything
        assert f"[INFO] serf: EventMemberFailed: {name}.global 10.0.0." in logs["node-1"]
    assert "[WARN] memberlist: Refuting a suspect message (from: node-" in logs["node-3"]
    assert "[INFO] serf: EventMemberLeave: node-5.global 10.0.0.5" in logs["node-1"]
    # Pings to a paused node time out because the kernel still accepts the connection. Refused
    # connections are not logged.
    fallbacks = [line for line in everything.splitlines() if "Failed fallback" in line]
    assert fallbacks
    assert all(line.endswith("->10.0.0.3:4648: i/o timeout") for line in fallbacks)


@pytest.mark.parametrize(("downtime", "has_entry"), [("5s", True), ("60s", False)])
def test_address_update_is_logged_only_if_memberlist_still_has_the_entry(run, downtime, has_entry):
    Path("incident.yaml").write_text(f"""
        cluster: {{nodes: 3, profile: lan, start: converged}}
        steps:
          - leave: node-3
          - {{after: {downtime}, restart: {{target: node-3, address: new}}}}
        duration: 2m
    """)
    run("--logs", "logs")
    log = read("logs")["node-1"]
    assert "serf: EventMemberJoin: node-3.global 10.0.0.4" in log
    update = "left or failed node node-3.global from 10.0.0.3:4648 to 10.0.0.4:4648"
    assert (f"[INFO] memberlist: Updating address for {update}" in log) is has_entry


def test_rerun_overwrites_logs_and_logs_do_not_change_the_journal(run, monkeypatch):
    plain, logged = run("--json", "-"), run("--json", "-", "--logs", "logs")
    assert plain.json()["journal_sha256"] == logged.json()["journal_sha256"]
    first = read("logs")
    run("--logs", "logs", "--nodes", "9")
    monkeypatch.setattr(log_files, "BUFFERED_LINES_MAX", 7)
    run("--logs", "logs")
    assert read("logs") == first


def test_real_logs_are_never_overwritten(run):
    Path("node-1.log").write_text("precious")
    assert run("--logs", ".").status == 0
    assert Path(".earlier-1/node-1.log").read_text() == "precious"


@pytest.mark.parametrize("words", [("--seeds", "1..2"), ("--on", "model")])
def test_logs_require_a_single_simulated_run(run, words):
    run("--logs", "logs", *words).assert_usage_error("--logs requires a single local run on sim")


@pytest.mark.parametrize(
    "option",
    [
        *("--journal j", "--logs d", "--narrate", "--skip-idle"),
        *("--program consul", "--binary incident.yaml"),
    ],
)
def test_flag_that_the_model_rejects_is_documented(run, option):
    flag = option.split()[0]
    run("--on", "model", *option.split()).assert_usage_error(flag)
    page = Path(__file__).parents[3] / "docs" / "explanation" / "scale.md"
    (row,) = [line for line in page.read_text("utf-8").split("\n") if "flags of `run`" in line]
    assert f"`{flag}`" in row
