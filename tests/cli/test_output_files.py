"""Output files: no overwritten inputs, no stale reports, no lost results on a full disk."""

import csv
import json
import os
import pty
import re
import resource
import subprocess
import sys
from pathlib import Path

import pytest

from swimnomad.errors import UsageError
from swimnomad.tools.sweep.settings import parse_setting
from tests.cli.cli_support import CommandLine
from tests.cli.run.test_run_on_agents import read_all

SCENARIO = "cluster: {nodes: 3, profile: lan}\nduration: 2s\nexpect: agree\n"
HOUR = """\
cluster: {nodes: 20, profile: lan, start: converged}
network: {loss: 15%}
duration: 60m
expect: [{false-positives: 1000}]
"""
THOUSAND = """\
cluster: {nodes: 1000, profile: lan, start: converged}
steps:
  - {after: 1s, kill: random, id: crash}
expect:
  - {detected: , within: 60s, of: crash}
"""
SWEEP = "sweep s.yaml --cache-dir cache --seeds 1..1 --jobs 1 --set"
INPUTS = {
    "s.yaml": SCENARIO,
    "index.html": SCENARIO,
    "uses-net.yaml": f"{SCENARIO}network: net.yaml\n",
    "net.yaml": "latency: {trace: delays.txt}\n",
    "delays.txt": "0.001\n",
    "recommended.yaml": "members: 5\ndetect-within: 30s\n",
    "ping.txt": "PING\n",
    "agent.hcl": "server { enabled = true }\n",
}


@pytest.fixture(autouse=True)
def directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("s.yaml").write_text(SCENARIO)


@pytest.fixture
def swimnomad(capsys, monkeypatch):
    return CommandLine(capsys, monkeypatch)


def listing(directory):
    return sorted(str(path.relative_to(directory)) for path in Path(directory).rglob("*"))


@pytest.mark.parametrize(
    ("command", "victim"),
    [
        ("run s.yaml --json s.yaml", "s.yaml"),
        ("run s.yaml --journal symlink", "s.yaml"),
        ("run s.yaml --json hardlink", "s.yaml"),
        ("run uses-net.yaml --json net.yaml", "net.yaml"),
        ("run uses-net.yaml --json delays.txt", "delays.txt"),
        ("run index.html --seeds 1..2 --report .", "index.html"),
        ("compare s.yaml --json s.yaml", "s.yaml"),
        (f"{SWEEP} cluster.nodes=3,4 --csv s.yaml", "s.yaml"),
        (f"{SWEEP} network=net.yaml --json net.yaml", "net.yaml"),
        ("explore s.yaml --out s.yaml", "s.yaml"),
        ("tune recommended.yaml --save .", "recommended.yaml"),
        ("tune recommended.yaml --network net.yaml --json net.yaml", "net.yaml"),
        ("measure --ping ping.txt -o ping.txt", "ping.txt"),
        ("agent --dev --config agent.hcl --journal agent.hcl", "agent.hcl"),
    ],
)
def test_no_command_overwrites_its_input(swimnomad, command, victim):
    for name, text in INPUTS.items():
        Path(name).write_text(text)
    os.symlink("s.yaml", "symlink")
    os.link("s.yaml", "hardlink")
    swimnomad(*command.split()).assert_usage_error("would overwrite the input file", victim)
    assert {name: Path(name).read_text() for name in INPUTS} == INPUTS


def test_two_outputs_cannot_share_a_file(swimnomad):
    outcome = swimnomad("run", "s.yaml", "--json", "out", "--journal", "./out")
    outcome.assert_usage_error("--json and --journal would both write to out")


def test_report_path_and_journal_size_are_printed(swimnomad):
    Path("s.yaml").write_text(HOUR.replace("60m", "20s"))
    err = swimnomad("run", "s.yaml", "--report", "r").err
    size = round(Path("r/journal").stat().st_size / 1e6)
    assert err == f"report: r/report.html\njournal size: {size} MB (omit with --no-journal)\n"


def test_journal_is_optional_in_report(swimnomad):
    first = swimnomad("run", "s.yaml", "--report", "r", "--json", "-")
    assert Path("r/journal").exists()
    second = swimnomad("run", "s.yaml", "--report", "r", "--json", "-", "--no-journal")
    assert second.err == "report: r/report.html\n"
    assert listing("r") == ["record.jsonl", "report.html", "report.txt", "result.json"]
    assert second.json()["journal_sha256"] == first.json()["journal_sha256"]


def test_reusing_report_directory_removes_stale_seeds(swimnomad):
    def run(*words):
        assert swimnomad("run", *words, "--jobs", "1", "--no-journal").status == 0

    Path("t.yaml").write_text(SCENARIO)
    run("s.yaml", "--seeds", "1..1", "--report", "r/separate")
    run("s.yaml", "t.yaml", "--seeds", "1..2", "--report", "r")
    Path("r/t/seed-2/notes.txt").write_text("mine")
    run("s.yaml", "--seeds", "5..6", "--report", "r")
    assert sorted(os.listdir("r")) == ["index.html", "seed-5", "seed-6", "separate", "t"]
    assert listing("r/t") == ["seed-2", "seed-2/notes.txt"]
    assert not list(Path("r").rglob("journal"))
    run("s.yaml", "--report", "r")
    assert not {"index.html", "seed-5", "seed-6"} & set(os.listdir("r"))
    run("s.yaml", "--seeds", "7..7", "--report", "r")
    assert sorted(os.listdir("r")) == ["index.html", "seed-7", "separate", "t"]
    assert Path("r/separate/seed-1/result.json").exists()


def test_report_in_current_directory_preserves_unrelated_files(swimnomad):
    for name in ("index.html", "journal"):
        Path(name).write_text("mine")
    assert swimnomad("run", "s.yaml", "--report", ".", "--no-journal").status == 0
    assert Path("index.html").read_text() == Path("journal").read_text() == "mine"


def run_with_size_limit(limit, *words):
    """Run with a file size limit, which fails writes the way a full disk does."""
    return subprocess.run(
        [sys.executable, "-B", "-m", "swimnomad", "run", "s.yaml", "--report", "r", *words],
        preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_FSIZE, (limit, limit)),
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
    )


@pytest.mark.slow
@pytest.mark.parametrize("words", [(), ("--seeds", "1..2", "--jobs", "2")])
def test_full_disk_during_journal_write_keeps_result_and_report(words):
    Path("s.yaml").write_text(HOUR.replace("60m", "15s").replace("1000}", "1000, at: 15s}"))
    done = run_with_size_limit(800_000, "--json", "out.json", *words)
    assert done.returncode == 1
    assert "pass" in done.stdout.lower()
    assert re.search(r"the journal r/\S*journal cannot be written: file too large", done.stderr)
    assert list(Path("r").rglob("report.html"))
    assert not list(Path("r").rglob("journal"))
    assert json.loads(Path("out.json").read_text())


@pytest.mark.long
def test_thousand_node_run_without_journal_fits_on_small_disk():
    Path("s.yaml").write_text(THOUSAND)
    done = run_with_size_limit(5_000_000, "--no-journal")
    # Whether the run is long enough to report its progress depends on the machine.
    messages = [line for line in done.stderr.splitlines() if not line.startswith("progress: ")]
    assert (done.returncode, messages) == (0, ["report: r/report.html"])
    assert "\nPASS  " in done.stdout


def test_result_is_printed_when_no_file_can_be_written():
    done = run_with_size_limit(0, "--json", "-")
    assert (done.returncode, json.loads(done.stdout)["passed"]) == (1, True)
    assert done.stderr.count("\n") == 1
    assert not Path("r/report.html").exists()


@pytest.mark.parametrize(
    ("values", "advice"),
    [
        ("1,5%", "write `1.5%` for one value, `1%,5%` for two"),
        ("1s,2,5s", "write `2.5s` for one value, `2s,5s` for two"),
        ("0,01", "write `0.01` for one value"),
        ("5%,1", "write `1%` or `100%`"),
    ],
)
def test_set_rejects_decimal_commas(values, advice):
    with pytest.raises(UsageError, match=advice):
        parse_setting(f"network.loss={values}")


@pytest.mark.parametrize("values", ["0,5%,10%", "1,5,10", "0,0.5,1", "1.5%,100%"])
def test_set_accepts_unambiguous_lists(values):
    assert parse_setting(f"network.loss={values}").values == tuple(values.split(","))


def final_screen(output):
    """Return the visible terminal lines after applying rich's cursor movements."""
    lines, row = [""], 0
    for token in re.findall(r"\x1b\[[\d;?]*\w|\n|[^\x1b\r\n]+", output):
        if token == "\n":
            row += 1
            lines.append("")
        elif token == "\x1b[1A":
            row -= 1
        elif token == "\x1b[2K":
            lines[row] = ""
        elif not token.startswith("\x1b"):
            lines[row] += token
    return [line for line in lines if line]


def test_progress_bar_leaves_result_lines_intact():
    terminal, its_end = pty.openpty()
    files = ["a.yaml", "b.yaml", "c.yaml"]
    for file in files:
        Path(file).write_text(SCENARIO)
    command = [sys.executable, "-m", "swimnomad", "run", *files, "--seeds", "1..2", "--jobs", "1"]
    environment = {**os.environ, "TERM": "xterm", "COLUMNS": "80"}
    with subprocess.Popen(command, stdout=its_end, stderr=its_end, env=environment):
        os.close(its_end)
        output = read_all(terminal)
    assert output.count("0 failed") > 1, "the bar was shown"
    screen = final_screen(output)
    assert [line.partition(":")[0] for line in screen if ".yaml" in line] == files
    assert [line for line in screen if "0 failed" in line] == ["3 files: 3 passed, 0 failed"]


def run_without_reader(directory: Path, *words: str) -> int:
    """Run a command whose standard output and error go to a closed pipe; return its status."""
    (directory / "s.yaml").write_text(SCENARIO)
    reader, writer = os.pipe()
    os.close(reader)
    with open(writer, "wb") as pipe:
        return subprocess.call(
            [sys.executable, "-m", "swimnomad", *words],
            stdout=pipe,
            stderr=pipe,
            cwd=directory,
            env={**os.environ, "XDG_CACHE_HOME": str(directory)},
            timeout=120,
        )


@pytest.mark.slow
@pytest.mark.parametrize(
    "words",
    [
        ["run", "kill-one"],
        ["sweep", "s.yaml", "--set", "cluster.nodes=3,4", "--seeds", "1..2", "--jobs", "1"],
        ["diagnose", str(Path(__file__).parents[1] / "tools/diagnose/incidents/nomad-kill.tar.gz")],
    ],
    ids=lambda words: words[0],
)
def test_files_are_written_after_the_pipe_closes(tmp_path: Path, words: list[str]) -> None:
    assert run_without_reader(tmp_path, *words, "--json", "p.json") == 1
    assert json.loads((tmp_path / "p.json").read_text())


def test_closed_pipe_stops_a_run_without_output_files(tmp_path: Path) -> None:
    (tmp_path / "long.yaml").write_text("cluster: {nodes: 100}\nduration: 7d")
    assert run_without_reader(tmp_path, "run", "s.yaml", "long.yaml", "--jobs", "1") == 1


def test_usage_error_keeps_its_status_after_the_pipe_closes(tmp_path: Path) -> None:
    assert run_without_reader(tmp_path, "run", "missing.yaml") == 2


def test_csv_escapes_formulas_but_not_signed_numbers(tmp_path: Path, monkeypatch, capsys) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    path, key = tmp_path / "s.yaml", "steps[0].event.payload"
    path.write_text(SCENARIO + "steps: [{event: {name: x, payload: y}}]")
    grid = ("--set", f"{key}==1+1,+A1,-1+A1,-5s,a=b", "--seeds", "1..1", "--jobs", "1")
    outcome = CommandLine(capsys, monkeypatch)("sweep", str(path), *grid, "--csv", "-")
    cells = [row[key] for row in csv.DictReader(outcome.out.splitlines())]
    assert cells == ["'=1+1", "'+A1", "'-1+A1", "-5s", "a=b"], outcome
