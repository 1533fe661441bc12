"""A saved scenario has no value of a program's `env` that could be a secret, and runs again."""

import json
from pathlib import Path

import pytest
import yaml

from swimnomad.errors import ConfigError
from swimnomad.scenario.files.loader import load_scenario, load_text
from swimnomad.scenario.files.masking import shareable_yaml
from tests.cli.cli_support import CommandLine

SECRETS = {
    "MYSQL_DSN": "shop:Zq7hunter2Xy@tcp(db:3306)/shop",
    "SLACK_WEBHOOK_URL": "https://hooks.example.com/services/T0/B0/Wq8FakeWebhookSecret01",
    "GITHUB_PAT": "ghp_FakeFakeFakeFakeFakeFakeFakeFake0123",
    "MAGIC": "swordfish",
    "PIN": "47110815",
    "TOPIC": "made-up-{name}",
}
HARMLESS = {
    "ROLE": "{name}",
    "LISTEN": "{address}:8000",
    "DB_PATH": "{data}/shop.db",
    "LEDGER_URL": "http://ledger:8000",
    "WORKERS": "4",
    "DEBUG": "true",
    "LOG_LEVEL": "warning",
}
PROGRAM = {"command": ["python", "app.py"], "env": SECRETS | HARMLESS}
APP = """
import os, time
assert os.environ["MAGIC"] == "hsifdrows"[::-1]
print("connecting to", os.environ["MYSQL_DSN"], os.environ["GITHUB_PAT"], flush=True)
time.sleep(1000)
"""


@pytest.fixture
def swimnomad(capsys, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    Path("app.py").write_text(APP)
    Path("elsewhere").mkdir()
    write("s.yaml", program=PROGRAM)
    run = CommandLine(capsys, monkeypatch)
    return lambda line: run(*line.split())


def write(name, **cluster):
    Path(name).write_text(json.dumps({"cluster": {"nodes": 2, **cluster}, "duration": "1s"}))


def saved_again(scenario):
    path = Path("elsewhere/saved.yaml")
    path.write_text(shareable_yaml(scenario))
    assert_no_secret(path.read_text())
    return path


def assert_no_secret(text):
    pieces = ("Zq7hunter2Xy", "FakeWebhook", "ghp_Fake", "swordfish", "47110815", "made-up")
    assert [piece for piece in pieces if piece in text] == []


def test_only_harmless_values_are_saved(swimnomad):
    saved = yaml.safe_load(saved_again(load_scenario(Path("s.yaml"))).read_text())
    assert saved["cluster"]["program"]["env"] == dict.fromkeys(SECRETS, "<redacted>") | HARMLESS
    assert saved["cluster"]["program"]["env-from"] == "s.yaml"


@pytest.mark.parametrize(
    "cluster",
    [
        {"program": PROGRAM},
        {"program": "program.yaml"},
        {"program": PROGRAM | {"command": ["python", "../app.py"], "directory": "elsewhere"}},
        {
            "program": PROGRAM,
            "programs": {"new.1": PROGRAM | {"env": {"MAGIC": "another"}}},
            "kind": {"new.1": ["node-2"]},
        },
    ],
    ids=["inline", "program file", "directory", "two programs"],
)
def test_saved_scenario_reads_the_values_from_its_original(swimnomad, monkeypatch, cluster):
    monkeypatch.setenv("MAGIC", "unrelated")
    Path("program.yaml").write_text(json.dumps(PROGRAM))
    write("s.yaml", **cluster)
    original = load_scenario(Path("s.yaml"))
    once = load_scenario(saved_again(original))
    assert once.cluster == original.cluster
    assert load_scenario(saved_again(once)).cluster == original.cluster


def test_values_without_a_file_come_from_the_environment(swimnomad, monkeypatch):
    path = saved_again(load_text(Path("s.yaml").read_text()))
    assert "# Before a run, export each variable" in path.read_text()
    for name, value in SECRETS.items():
        with pytest.raises(ConfigError, match=rf"saved.yaml:\d+: .*no value for {name}"):
            load_scenario(path)
        monkeypatch.setenv(name, value)
    variables = load_scenario(path).cluster.program.environment(
        {"name": "n", "address": "a", "data": "d"}
    )
    assert SECRETS.items() <= variables.items()


def test_changed_value_is_not_restored_from_the_file(swimnomad):
    scenario = load_scenario(Path("s.yaml"))
    write("s.yaml", program=PROGRAM | {"env": SECRETS | {"MAGIC": "another"}})
    assert "env-from: environment" in saved_again(scenario).read_text()


@pytest.mark.parametrize("source", ["environment", "missing.yaml", "app.py"])
def test_untrusted_scenario_cannot_print_a_variable(swimnomad, monkeypatch, source):
    monkeypatch.setenv("MAGIC", SECRETS["MAGIC"])
    write("s.yaml", program=PROGRAM | {"env": {"MAGIC": "<redacted>"}, "env-from": source})
    outcome = swimnomad("run s.yaml")
    assert outcome.status == 2
    assert "'MAGIC=<redacted>' python app.py" in outcome.err
    assert_no_secret(outcome.err)


def test_masked_value_of_an_earlier_version_stays_text(swimnomad):
    write("s.yaml", program=PROGRAM | {"env": {"UNUSED_TOKEN": "<redacted>"}})
    program = load_scenario(Path("s.yaml")).cluster.program
    assert program.environment({}) == {"UNUSED_TOKEN": "<redacted>"}


@pytest.mark.slow
@pytest.mark.live
@pytest.mark.parametrize(
    "setting",
    ["network.loss=0,1%", "cluster.program.env.MODE=fast,thorough"],
)
def test_report_of_a_sweep_has_no_secret_and_its_scenarios_run(swimnomad, setting):
    line = f"sweep s.yaml --allow-commands --set {setting} --seeds 1..1 --jobs 1 --report out"
    assert swimnomad(line).status == 0
    for path in Path("out").rglob("*.*"):
        assert_no_secret(path.read_text())
    saved = list(Path("out").rglob("scenario.yaml"))
    assert len(saved) == 2
    for path in saved:
        outcome = swimnomad(f"run {path} --allow-commands --report again --logs again/logs")
        assert outcome.status == 0, outcome
    for path in filter(Path.is_file, Path("again").rglob("*")):
        assert_no_secret(path.read_text())
    modes = {load_scenario(path).cluster.program.env.get("MODE") for path in saved}
    assert modes == ({"fast", "thorough"} if "MODE" in setting else {None})
