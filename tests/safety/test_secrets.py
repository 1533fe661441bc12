"""Secrets in logs and configuration files stay out of the terminal, pages and JSON."""

import base64
import json
from pathlib import Path
from types import SimpleNamespace

import msgspec
import pytest

from swimnomad import Simulation
from swimnomad.clusters.program_node import TAIL_WIDTH, ProgramNode
from swimnomad.live.logs.log_tail import last_lines
from swimnomad.scenario.backends.agents.kept_files import node_folder, note_variables, run_folder
from swimnomad.scenario.files.loader import load_scenario
from swimnomad.scenario.files.masking import shareable_yaml
from swimnomad.tools.lab.settings import describe_settings
from tests.cli.cli_support import CommandLine, fake_agent, reply

TOKEN = "00000000-1111-2222-3333-444444444444"
KEY = "EXAMPLEEXAMPLEEXAMPLEEXAMPLEEXAMPLEEXAMPLEA="
PASSWORD = "example-password"
MESSAGES = [
    "[INFO]  agent.server.serf.lan: serf: EventMemberJoin: n1 10.0.0.1",
    f'[ERROR] agent.http: Request error: url=/v1/kv/app?token={TOKEN} error="ACL not found"',
    f'[WARN]  agent: Failed to install key: key={KEY} error="timeout"',
    f"[ERROR] agent.server.connect: login failed: url=https://admin:{PASSWORD}@example.com:8200",
    f"[ERROR] agent: cannot log in with password={PASSWORD}",
    f"[ERROR] agent.http: Request error: method=GET url=/v1/acl/info/{TOKEN} from=10.0.0.9:41234",
    f'[WARN]  agent: watch failed: error="Post https://hooks.example.com/T0/{PASSWORD}: timeout"',
]
LINES = [f"2026-03-01T10:00:0{second}.000Z {text}" for second, text in enumerate(MESSAGES)]


@pytest.fixture
def swimnomad(capsys, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    return CommandLine(capsys, monkeypatch)


def assert_no_secret(*texts):
    for text in texts:
        assert not [secret for secret in (TOKEN[:13], KEY[:14], PASSWORD) if secret in text], text


@pytest.mark.parametrize(
    "wrap", [str, lambda line: json.dumps({"log": line})], ids=["text", "json"]
)
def test_diagnose_masks_terminal_page_and_json(swimnomad, wrap):
    Path("n1.log").write_text("\n".join(map(wrap, LINES)), encoding="utf-8")
    outcome = swimnomad("diagnose", "n1.log", "--report", "out", "--json", "found.json")
    assert outcome.status == 0, outcome
    files = [
        path.read_text(encoding="utf-8") for path in (*Path("out").iterdir(), Path("found.json"))
    ]
    assert_no_secret(outcome.out, outcome.err, *files)
    for text in (outcome.out, *files):
        assert "Failed to install key" in text
        assert "redacted" in text


def test_log_tail_is_masked(tmp_path):
    (tmp_path / "log").write_text("\n".join(LINES), encoding="utf-8")
    lines = last_lines(tmp_path / "log", len(LINES))
    assert lines[0] == LINES[0]
    assert_no_secret(*lines)


def test_program_error_masks_log_before_truncating_it():
    lines = [*LINES, "x" * (TAIL_WIDTH - 20) + f" {KEY}"]
    program = SimpleNamespace(title="Consul")
    node = SimpleNamespace(name="n1", program=program, _last_lines=lambda: lines)
    text = str(ProgramNode.error(node, "exited"))
    assert "EventMemberJoin: n1" in text
    assert_no_secret(text)


READERS = {
    "tune": ("tune", "--product", "consul", "--current"),
    "probe": ("probe", "127.0.0.1:1", "--config"),
    "agent": ("agent", "-c"),
}
BROKEN = {
    "unquoted-key": ("a.hcl", f"encrypt = {KEY}", "1:11"),
    "no-assignment": ("a.hcl", f'token "{PASSWORD}"\nserver = true', "2:8"),
    "no-comma": ("a.hcl", f'keys = ["a" "{PASSWORD}"]', "1:13"),
    "here-document": ("a.hcl", f"a = 1\n<<END\n{PASSWORD}\nEND\n", "2:1"),
    "json": ("a.json", f'{{"password": {PASSWORD}}}', "1:14"),
    "alias": ("a.yaml", f"loki:\n  s3:\n    secretAccessKey: *{PASSWORD}", "3:22"),
    "tag": ("a.yaml", f"password: !{PASSWORD}!x", "1:11"),
}


@pytest.mark.parametrize(
    ("reader", "case"),
    [
        (reader, case)
        for reader in (*READERS, "scenario")
        for case, (name, _, _) in BROKEN.items()
        if (reader, name) != ("agent", "a.yaml")
    ],
)
def test_syntax_error_gives_position_without_text(swimnomad, reader, case):
    name, text, position = BROKEN[case]
    Path(name).write_text(text, encoding="utf-8")
    Path("s.yaml").write_text(f"cluster: {{config: {name}}}\nduration: 1s", encoding="utf-8")
    outcome = swimnomad(*READERS[reader], name) if reader in READERS else swimnomad("run", "s.yaml")
    outcome.assert_usage_error(name, f"{position}: ")
    assert_no_secret(outcome.err)


@pytest.mark.parametrize(
    ("command", "name", "text"),
    [
        (("run",), "s.yaml", f"cluster: {{overrides: {{encrypt: *{PASSWORD}}}}}"),
        (("run",), "s.yaml", f"name: &{PASSWORD} [*{PASSWORD}]"),
        (("run",), "s.yaml", f"cluster: {{encrypt: {KEY}}}"),
        (("run",), "s.yaml", f"cluster: https://admin:{PASSWORD}@example.com"),
        (READERS["tune"], "a.hcl", f'gossip_lan {{ probe_interval = "{KEY}" }}'),
        (READERS["agent"], "a.hcl", f'server = "{KEY}"'),
        (READERS["agent"], "a.hcl", f'server {{ retry_join = "provider=aws secret={PASSWORD}" }}'),
    ],
)
def test_error_about_a_value_masks_it(swimnomad, command, name, text):
    Path(name).write_text(text, encoding="utf-8")
    outcome = swimnomad(*command, name)
    outcome.assert_usage_error(f"{name}:1:")
    assert_no_secret(outcome.err)


def test_probe_masks_credentials_in_a_join_address(swimnomad):
    Path("consul.hcl").write_text(f'retry_join = ["https://admin:{PASSWORD}@127.0.0.1:1"]')
    swimnomad("probe", "--config", "consul.hcl").assert_usage_error("https://<redacted>@127.0.0.1")


def test_report_of_a_run_omits_the_gossip_key(swimnomad):
    text = f"cluster: {{nodes: 3, overrides: {{encrypt: {KEY}}}}}\nduration: 1s"
    Path("s.yaml").write_text(text, encoding="utf-8")
    outcome = swimnomad("run", "s.yaml", "--report", "out", "--verbose")
    assert outcome.status == 0, outcome
    files = [path for path in Path("out").rglob("*") if path.is_file()]
    for form in (KEY, base64.b64decode(KEY).hex()):
        assert [path.name for path in files if form.encode() in path.read_bytes()] == []
    assert "The report has no journal" in outcome.err
    assert_no_secret(outcome.out, outcome.err)


@pytest.mark.slow
@pytest.mark.parametrize("keys", [[KEY], []], ids=["own key", "no key"])
def test_report_omits_a_journal_with_the_key_of_an_app(swimnomad, keys):
    Path(f"keyed_{len(keys)}.py").write_text(
        "import asyncio, swimnomad\n"
        "async def main(name):\n"
        f"    async with swimnomad.join(['node-1'], name=name, keys={keys}):\n"
        "        await asyncio.sleep(60)\n"
    )
    Path("s.yaml").write_text("cluster: {nodes: 2}\nduration: 1s", encoding="utf-8")
    outcome = swimnomad("run", "s.yaml", "--app", f"keyed_{len(keys)}:main", "--report", "out")
    assert outcome.status == 0, outcome
    assert Path("out/journal").exists() == (not keys)


def test_monitor_masks_the_log_of_an_agent(swimnomad):
    data = base64.b64encode("\n".join([*LINES, ""]).encode()).decode()
    with fake_agent({"GET /v1/agent/monitor": reply({"Data": data})}) as agent:
        shown = swimnomad("monitor", "--address", agent.address).out
    assert shown.startswith(LINES[0])
    assert_no_secret(shown)


def assert_no_secret_is_saved(directory):
    files = [path for path in Path(directory).rglob("*") if path.is_file()]
    assert files
    assert_no_secret(*(path.read_text(errors="replace") for path in files))


@pytest.mark.parametrize(
    "command",
    [
        "sweep s.yaml --set network.loss=1%",
        f"sweep s.yaml --set cluster.overrides.encrypt={KEY},{KEY[:-2]}E= --csv out/csv",
        f"run s.yaml --set cluster.overrides.encrypt={KEY} --junit out/junit",
    ],
    ids=["file", "sweep --set", "run --set"],
)
def test_report_of_several_runs_omits_the_gossip_key(swimnomad, command):
    text = f"cluster: {{nodes: 2, overrides: {{encrypt: {KEY}}}}}\nduration: 1s"
    Path("s.yaml").write_text(text, encoding="utf-8")
    Path("out").mkdir()
    common = ("--seeds", "1..1", "--jobs", "1", "--report", "out", "--json", "out/json")
    outcome = swimnomad(*command.split(), *common)
    assert outcome.status == 0, outcome
    assert_no_secret_is_saved("out")


def test_saved_scenario_has_no_secrets_of_its_program(tmp_path):
    program = {
        "command": ["python", "app.py", "--token", TOKEN, f"--password={PASSWORD}", "-n", "3"],
        "env": {"DB_PASSWORD": PASSWORD, "DB": f"postgres://u:{PASSWORD}@db", "LOCK_KEY": "lease"},
        "members": {"url": f"http://{{address}}/members?token={TOKEN}"},
    }
    (tmp_path / "app.py").touch()
    (tmp_path / "s.yaml").write_text(json.dumps({"cluster": {"nodes": 2, "program": program}}))
    text = shareable_yaml(load_scenario(tmp_path / "s.yaml", "hosts"), f"Found with token={TOKEN}")
    assert_no_secret(text)
    assert "# Secrets in commands and URLs are <redacted>" in text
    (tmp_path / "saved.yaml").write_text(text)
    saved = load_scenario(tmp_path / "saved.yaml", "hosts").cluster.program
    assert (saved.command[-2:], saved.env) == (("-n", "3"), program["env"])


def test_script_and_lab_omit_the_gossip_key(tmp_path):
    with Simulation(nodes=2, overrides={"encrypt": KEY}) as sim:
        sim.save(tmp_path / "saved.yaml")
    assert_no_secret_is_saved(tmp_path)
    cluster = load_scenario(tmp_path / "saved.yaml").cluster
    assert cluster.encrypt
    cluster = msgspec.structs.replace(cluster, overrides={"encrypt": KEY})
    assert_no_secret(str(describe_settings(cluster, 1, can_go_back=True)))


@pytest.mark.live
def test_saved_logs_of_real_agents_are_masked(tmp_path):
    with run_folder(["n1"], tmp_path / "agents", stop_agents=id) as directory:
        node = node_folder(directory, 0)
        node.mkdir(parents=True)
        note_variables(node, {"DB_PASSWORD": "only-in-env"})
        (node / "log").write_bytes("\n".join([*LINES, "using only-in-env"]).encode() + b" \xff")
    assert_no_secret_is_saved(tmp_path)
    saved = (tmp_path / "agents/n1.log").read_bytes()
    assert saved.startswith(LINES[0].encode())
    assert saved.endswith(b"using <redacted> \xff")
