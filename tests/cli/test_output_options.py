"""Every output option of every command follows the rules of `base/outputs.py`."""

import json
import os
import subprocess
import sys
from pathlib import Path

import click
import pytest

from swimnomad import Simulation
from swimnomad.cli.root import root
from swimnomad.errors import UsageError
from swimnomad.scenario.run import run_file
from tests.cli.cli_support import CommandLine, fake_agent
from tests.cli.test_record_command import ANSWERS

SCENARIO = "cluster: {nodes: 3, profile: lan}\nduration: 2s\n"
SWEEP = "sweep s.yaml --set cluster.nodes=3 --seeds 1..1 --jobs 1"
ARGUMENTS = {
    "run": "s.yaml",
    "sweep": SWEEP.removeprefix("sweep "),
    "tune": "--members 5 --detect-within 30s",
    "compare": "s.yaml",
    "explore": "s.yaml",
    "diagnose": "s.yaml",
    "probe": "127.0.0.1:1",
    "measure": "--ping s.yaml",
    "record": "--address http://127.0.0.1:1",
    "report": "s.yaml",
    "replay": "s.yaml",
    "scenarios copy": "kill-one",
    "agent": "--dev",
    "tls ca create": "--force",
    "tls cert create": "--server --force --ca nomad-agent-ca.pem --key nomad-agent-ca-key.pem",
    "operator snapshot save": "--address http://127.0.0.1:1",
}
"""What a command needs to get as far as checking its outputs."""
DIRECTORIES = {
    "run --report": ["report.html", "record.jsonl", "result.json", "report.txt", "journal"],
    "run --logs": ["node-1.log"],
    "sweep --report": ["index.html"],
    "tune --report": ["report.html"],
    "tune --save": ["recommended.yaml", "profile-lan.yaml"],
    "diagnose --report": ["report.html", "diagnosis.json"],
    "probe --report": ["report.html", "probe.json"],
    "tls ca create --out": ["nomad-agent-ca.pem", "nomad-agent-ca-key.pem"],
    "tls cert create --out": ["global-server-nomad.pem", "global-server-nomad-key.pem"],
}
"""The files that an option writes to its directory. Any other option names a file."""
INPUTS = {
    *("--key-file", "--binary", "--ca-cert", "--ca-path", "--client-cert", "--client-key"),
    *("tune FILE", "tune --scenario", "tune --current", "tune --network"),
    *("diagnose PATHS", "probe --config", "measure --ping", "measure --capture"),
    *("report RECORD", "replay PATH", "replay --module", "cluster up FILE", "agent --config"),
    *("tls cert create --ca", "tls cert create --key", "faults set --file"),
    *("operator snapshot inspect FILE", "operator snapshot restore FILE", "acl policy apply RULES"),
}
STORES = {"--cache-dir", "agent --data-dir", "agent --log-file"}
"""Places that are read back or appended to, and never replaced as a whole."""


def output_parameters(command=root, words=()):
    """Yield the command and the name of each parameter that takes a path and is not an input."""
    for parameter in command.params:
        is_option = isinstance(parameter, click.Option)
        name = parameter.opts[0] if is_option else parameter.name.upper()
        takes_path = isinstance(parameter.type, click.Path | click.File)
        is_listed = not {name, " ".join([*words, name])}.isdisjoint(INPUTS | STORES)
        if (takes_path or parameter.metavar in ("FILE", "DIR", "PATH")) and not is_listed:
            yield " ".join(words), name
    if isinstance(command, click.Group):
        context = click.Context(command)
        for name in command.list_commands(context):
            yield from output_parameters(command.get_command(context, name), (*words, name))


@pytest.fixture
def swimnomad(capsys, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    Path("s.yaml").write_text(SCENARIO)
    run = CommandLine(capsys, monkeypatch)
    return lambda line: run(*line.split())


def files_in(directory):
    return {str(path): path.read_bytes() for path in Path(directory).rglob("*") if path.is_file()}


def plant(*names):
    for name in names:
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_text("mine\n")


@pytest.mark.parametrize(("command", "name"), list(output_parameters()))
def test_unwritable_path_is_refused_before_the_work_starts(swimnomad, monkeypatch, command, name):
    """A new option fails here until it checks its destination, or is listed in `INPUTS`."""
    if command == "tls cert create":
        swimnomad("tls ca create")
    victims = [f"out/{file}" for file in DIRECTORIES.get(f"{command} {name}", ())]
    for victim in victims or ["out"]:
        plant(victim)
        option = name if name.startswith("--") else ""
        with monkeypatch.context() as patch:  # Root may write to any file.
            patch.setattr(os, "access", lambda path, mode: mode != os.W_OK or Path(path).is_dir())
            outcome = swimnomad(f"{command} {ARGUMENTS[command]} {option} out")
        assert (outcome.status, outcome.out) == (2, ""), outcome
        assert victim in outcome.err.splitlines()[-1]
        assert "already exists" in outcome.err or "permission denied" in outcome.err
        assert Path(victim).read_text() == "mine\n"
        Path(victim).unlink()
        assert not files_in("out")


@pytest.mark.slow
def test_each_command_replaces_its_own_outputs(swimnomad, caplog):
    pytest.importorskip("pyarrow")
    for line in (
        "run kill-one --json a --junit b --journal c --packet-json d --logs logs --report one",
        "run s.yaml --seeds 1..2 --jobs 1 --json a --junit b --report many",
        "run s.yaml kill-one --jobs 1 --report many",
        f"{SWEEP} --json e --csv f --parquet g --report many",
        f"{SWEEP} --csv f --parquet g --each-run",
        "diagnose logs --json h --report found",
        "report one -o i",
        "replay c --packet-json d",
        "tls ca create --force",
    ):
        for _ in range(2):
            outcome = swimnomad(line)
            assert outcome.status == 0, outcome
    assert not list(Path().rglob(".swimnomad-*"))
    assert not caplog.messages


def test_output_of_another_kind_is_kept(swimnomad):
    swimnomad("run s.yaml --json result")
    earlier = Path("result").read_bytes()
    assert swimnomad("run s.yaml --junit result").status == 0
    assert Path("result-1").read_bytes() == earlier


def test_collected_results_are_kept(swimnomad):
    collected = "".join(swimnomad(f"run s.yaml --seed {seed} --json -").out for seed in (1, 2))
    Path("all.jsonl").write_text(collected)
    assert swimnomad("run s.yaml --seed 3 --json all.jsonl").status == 0
    assert Path("all.jsonl-1").read_text() == collected


def test_table_of_another_program_is_kept(swimnomad):
    table = "model,seed,passed,true_positives,false_positives\nresnet,1,yes,10,2\n"
    Path("mine.csv").write_text(table)
    assert swimnomad(f"{SWEEP} --csv mine.csv").status == 0
    assert Path("mine.csv-1").read_text() == table


def test_notes_that_quote_a_report_are_kept(swimnomad):
    notes = f"# Incident 4711\n{swimnomad('run s.yaml -v').out}Conclusion: mine\n"
    Path("incident").mkdir()
    Path("incident/report.txt").write_text(notes)
    assert swimnomad("run s.yaml --report incident").status == 0
    assert Path("incident/earlier-1/report.txt").read_text() == notes


@pytest.mark.live
@pytest.mark.real_clock
def test_results_of_real_agents_are_kept(swimnomad):
    swimnomad("run s.yaml --on live --json a --junit b")
    earlier = [Path(name).read_bytes() for name in "ab"]
    swimnomad("run s.yaml --on live --json a")
    swimnomad("run s.yaml --junit b")
    assert [Path(f"{name}-1").read_bytes() for name in "ab"] == earlier


@pytest.mark.slow
def test_job_with_restored_files_and_a_fresh_home_keeps_working(swimnomad, monkeypatch):
    """A copy has no seals, like the files of version 0.10.0."""
    line = "run s.yaml --json a.json --junit b.xml --journal c --logs logs --report r"
    assert swimnomad(f"{line} --seed 1").status == 0
    earlier = files_in(".")
    for name, data in earlier.items():
        Path(name).unlink()
        Path(name).write_bytes(data)
    monkeypatch.setenv("XDG_CACHE_HOME", str(Path("fresh").resolve()))
    assert swimnomad(f"{line} --seed 2").status == 0
    later = files_in(".")
    assert set(earlier.values()) <= set(later.values())
    assert swimnomad(f"{line} --seed 3").status == 0
    assert files_in(".").keys() == later.keys()


def test_directory_with_unrelated_logs_is_refused(swimnomad):
    plant("logs/consul.log")
    swimnomad("run s.yaml --logs logs").assert_usage_error("consul.log is not from a simulation")
    assert files_in("logs") == {"logs/consul.log": b"mine\n"}


def test_json_before_a_glob_of_simulated_logs_is_refused(swimnomad):
    swimnomad("run s.yaml --logs logs")
    before = files_in("logs")
    swimnomad(f"diagnose --json {' '.join(sorted(before))}").assert_usage_error("logs/node-1.log")
    assert files_in("logs") == before


@pytest.mark.parametrize("command", ["run", "diagnose"])
def test_json_before_a_glob_does_not_replace_its_first_file(swimnomad, command):
    Path("t.yaml").write_text(SCENARIO)
    swimnomad(f"{command} --json s.yaml t.yaml").assert_usage_error("--json: s.yaml")
    assert Path("s.yaml").read_text() == SCENARIO


def test_report_removes_only_its_own_files(swimnomad):
    plant("r/index.html", "r/seed-7/result.json", "r/seed-7/journal", "r/seed-7/agents/a.log")
    mine = files_in("r")
    assert swimnomad("run s.yaml --report r").status == 0
    plant("r/agents/a.log", "r/agents/a.journal")
    mine |= files_in("r/agents")
    assert swimnomad("run s.yaml --report r --no-journal").status == 0
    assert mine.items() <= files_in("r").items()
    assert not Path("r/journal").exists()


def test_refused_report_keeps_the_earlier_one(swimnomad):
    swimnomad("run s.yaml --report r")
    Path("r/seed-2/report.txt").mkdir(parents=True)
    before = files_in("r")
    swimnomad("run s.yaml --seeds 1..2 --report r").assert_usage_error("r/seed-2/report.txt")
    assert files_in("r") == before


def test_report_on_real_agents_is_moved_aside(swimnomad, caplog):
    plant("r/agents/notes.txt", "r/agents/node-1.log")
    Path("r/record.jsonl").write_text('{"swimnomad-record":1,"scenario":"s","backend":"live"}\n')
    swimnomad("run s.yaml --report r")
    assert "moved the earlier files to r/earlier-1" in caplog.text
    assert '"live"' in Path("r/earlier-1/record.jsonl").read_text()
    assert Path("r/earlier-1/agents/node-1.log").read_text() == "mine\n"
    assert os.listdir("r/agents") == ["notes.txt"]


def test_sweep_keeps_an_edited_scenario_in_its_report(swimnomad):
    swimnomad(f"{SWEEP} --report r")
    (scenario,) = Path("r").rglob("scenario.yaml")
    plant(scenario)
    assert swimnomad(f"{SWEEP} --set network.loss=1% --report r").status == 0
    assert files_in(scenario.parent) == {str(scenario): b"mine\n"}


@pytest.mark.live
def test_recording_is_never_replaced(swimnomad):
    with fake_agent(ANSWERS) as agent:
        record = f"record --address {agent.address} --alone --for 10ms -o record.jsonl"
        assert swimnomad(record).status == 0
        before = files_in(".")
        swimnomad(record).assert_usage_error("already exists")
    swimnomad("run s.yaml --report .")
    assert Path("earlier-1/record.jsonl").read_bytes() == before["record.jsonl"]


def test_saved_cluster_state_is_never_replaced(swimnomad):
    state = (Path(__file__).parents[1] / "released/9/cluster-state.json").read_bytes()
    Path("out").mkdir()
    Path("out/cluster-state.json").write_bytes(state)
    outcome = swimnomad("diagnose http://127.0.0.1:1 --report out")
    outcome.assert_usage_error("out/cluster-state.json: it already exists")
    assert swimnomad("diagnose out --report out").status == 0
    assert Path("out/cluster-state.json").read_bytes() == state


@pytest.mark.parametrize("command", [f"{SWEEP} --csv good", "run s.yaml --junit good"])
def test_full_disk_does_not_cost_the_other_outputs(swimnomad, command):
    outcome = swimnomad(f"{command} --json /dev/full --report r")
    assert outcome.status == 1
    assert "/dev/full cannot be written: no space left" in outcome.err
    assert Path("good").stat().st_size
    assert list(Path("r").glob("*.html"))


@pytest.mark.slow
def test_files_are_written_if_standard_output_is_on_a_full_disk(swimnomad):
    command = [sys.executable, "-m", "swimnomad", "run", "s.yaml", "--json", "good"]
    with open("/dev/full", "wb") as full:
        done = subprocess.run(command, stdout=full, stderr=subprocess.PIPE, text=True, timeout=120)
    assert done.returncode == 1
    assert done.stderr == "swimnomad: cannot write the output: No space left on device\n"
    assert json.loads(Path("good").read_text())["passed"]


def test_library_replaces_neither_scenarios_nor_foreign_files(swimnomad):
    plant("mine")
    with Simulation(nodes=3) as sim:
        for _ in range(2):
            sim.save("saved.yaml")
            sim.report("page.html")
        sim.kill("node-1")
        sim.report("page.html")
        before = files_in(".")
        with pytest.raises(UsageError, match="already exists"):
            sim.save("saved.yaml")
        assert files_in(".") == before
        sim.report("mine")
    plant("journal")
    run_file("s.yaml", journal_path="journal")
    assert Path("mine-1").read_text() == Path("journal-1").read_text() == "mine\n"
    assert not Path("page.html-1").exists()
