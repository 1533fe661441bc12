"""A changed byte in any output survives the command that wrote that output."""

import random
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest

from swimnomad.base import output_kinds as kinds
from swimnomad.base.seals import is_output
from swimnomad.testing import running_cluster
from tests.cli.cli_support import CommandLine
from tests.tools.measure.test_pings import IPUTILS
from tests.tools.tune.test_tune_command import ASKED, FormulaEngine

SCENARIO = "cluster: {nodes: 2, profile: local}\nduration: 1s\n"
SWEEP = "sweep s.yaml --set network.loss=0,1% --seeds 1..1 --jobs 1"
SLOW, REAL = [pytest.mark.slow], [pytest.mark.live, pytest.mark.real_clock]
COMMANDS = [
    (
        "run s.yaml --json a --junit b --journal c --packet-json d --pcap e",
        "RUN_JSON JUNIT SIMULATED_JOURNAL PACKET_TRACE SIMULATED_CAPTURE",
        SLOW,
    ),
    ("run s.yaml --logs logs", "SIMULATED_LOG", SLOW),
    ("run s.yaml --report r", "RUN_PAGE RUN_TEXT SIMULATED_RECORD", SLOW),
    ("run s.yaml --seeds 1..2 --jobs 1 --report r", "OVERVIEW_PAGE", SLOW),
    (f"{SWEEP} --json a --csv b --report r", "SWEEP_JSON SWEEP_CSV SCENARIO", SLOW),
    (f"{SWEEP} --parquet a", "SWEEP_PARQUET", SLOW),
    (f"tune {' '.join(ASKED)} --json a --report r", "TUNE_JSON TUNE_PAGE", SLOW),
    ("diagnose agent.log --json a --report r", "DIAGNOSIS_JSON DIAGNOSIS_PAGE", SLOW),
    ("measure --ping ping.txt -o a", "NETWORK", SLOW),
    ("tls ca create --force", "CERTIFICATE PRIVATE_KEY", SLOW),
    ("run s.yaml --on live --json a --report r", "REAL_RECORD AGENT_LOG AGENT_JOURNAL", REAL),
    ("compare s.yaml --sim-runs 5 --json a", "COMPARISON_JSON", REAL),
    ("probe {gossip} --product nomad --json a --report r", "PROBE_JSON PROBE_PAGE", REAL),
    ("diagnose {url} --report r", "CLUSTER_STATE", REAL),
    ("operator snapshot save --address {url} a", "SNAPSHOT", REAL),
]
"""Each command line, the kinds of file that it is here for, and its markers."""
INPUTS = {
    "s.yaml": SCENARIO,
    "ping.txt": IPUTILS,
    "agent.log": "2026-01-01T00:00:00.000Z [INFO]  serf: EventMemberJoin: n1 10.0.0.1\n",
}


def test_every_kind_of_output_has_a_command():
    declared = {name for name, kind in vars(kinds).items() if isinstance(kind, kinds.OutputKind)}
    assert {name for _, names, _ in COMMANDS for name in names.split()} == declared


@pytest.fixture
def swimnomad(capsys, monkeypatch, tmp_path):
    @contextmanager
    def formula_engine(*_):
        yield FormulaEngine()

    monkeypatch.setattr("swimnomad.cli.simulate.tune.opened_engine", formula_engine)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    for name, text in INPUTS.items():
        (tmp_path / "work").mkdir(exist_ok=True)
        (tmp_path / "work" / name).write_text(text)
    monkeypatch.chdir(tmp_path / "work")
    return CommandLine(capsys, monkeypatch)


def with_addresses(line, swimnomad, stack):
    """Start a cluster if the command needs one."""
    if "{" not in line:
        return line
    url = stack.enter_context(running_cluster(1)).http_url()
    (member,) = swimnomad("members", "--address", url, "--json").json()["Members"]
    return line.format(url=url, gossip=f"{member['Addr']}:{member['Port']}")


def outputs():
    return sorted(one for one in Path().rglob("*") if one.is_file() and str(one) not in INPUTS)


def change_one_byte(path, rng):
    """Change a file in place, which keeps its size, its inode and its extended attributes."""
    data = bytearray(path.read_bytes())
    data[rng.choice([0, len(data) - 1, rng.randrange(len(data))])] ^= rng.randrange(1, 256)
    path.write_bytes(data)
    return bytes(data)


@pytest.mark.parametrize(
    ("line", "names"), [pytest.param(*row, marks=marks, id=row[0]) for *row, marks in COMMANDS]
)
def test_changed_byte_survives_the_next_run(swimnomad, steady_threads, line, names):
    if "parquet" in line:
        pytest.importorskip("pyarrow")
    rng = random.Random(line)
    with ExitStack() as stack:
        words = with_addresses(line, swimnomad, stack).split()
        swimnomad(*words)
        written = outputs()
        for name in names.split():
            assert any(is_output(path, getattr(kinds, name)) for path in written), name
        # One file at a time, since a report with one changed file is kept as a whole.
        for path in written:
            changed = change_one_byte(path, rng)
            outcome = swimnomad(*words)
            assert changed in {one.read_bytes() for one in outputs()}, (path, outcome)
