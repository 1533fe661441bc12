"""Checks and tools on an application's own membership protocol."""

import asyncio
import csv
import shlex
import shutil
from pathlib import Path

import pytest

from swimnomad import ExpectationFailed, Simulation, checks
from swimnomad.errors import ConfigError
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.run import run_file
from swimnomad.tools.lab.sim_session import SimSession
from tests.apps import heartbeats
from tests.apps.hash_seeds import ROOT, run_with_hash_seed
from tests.cli.cli_support import CommandLine

APP = "--app", "heartbeats:main", "--app-members", "heartbeats:members"


@pytest.fixture
def cli(capsys, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    shutil.copy(heartbeats.__file__, tmp_path)
    return CommandLine(capsys, monkeypatch)


@pytest.fixture
def sim():
    heartbeats.heard.clear()
    with Simulation(5, app=heartbeats.main, members=heartbeats.members) as sim:
        sim.run(until=checks.converged())
        yield sim


def test_kill_is_detected_and_the_saved_file_repeats_the_run(sim, tmp_path):
    sim.kill("node-1", at="5.5s")
    sim.expect(checks.detected(), within="5s")
    assert 3 <= sim.result().detection.max_s <= 3.11
    assert [member.status for member in sim.members("node-2")] == ["failed", *["alive"] * 4]
    sim.restart("node-1", address="new")
    sim.expect(checks.converged(), within="5s")
    sim.save(tmp_path / "saved.yaml")
    repeated = run_file(tmp_path / "saved.yaml", allow_commands=True)
    assert (repeated.passed, repeated.app_bytes) == (True, sim.result().app_bytes)


@pytest.mark.parametrize(("step", "options"), [("pause", {}), ("starve", {"delay": "8s"})])
def test_slow_node_flaps(sim, step, options):
    getattr(sim, step)("node-1", duration="6s", **options)
    sim.run("10s")
    assert [flap.node for flap in sim.result().flap_episodes] == ["node-1"]


def test_agree_compares_the_lists(sim):
    sim.partition("node-1")
    sim.run("5s")
    with pytest.raises(ExpectationFailed):
        sim.expect(checks.agree())


def test_step_for_our_own_gossip_is_rejected(sim):
    with pytest.raises(ConfigError, match="requires swimnomad's gossip"):
        sim.event("deploy")


@pytest.mark.parametrize(
    ("listed", "complaint"),
    [(None, "expected a list"), (["db"], "node's name"), ({"node-1": "up"}, "one of alive")],
)
def test_invalid_member_list_fails_the_run(listed, complaint):
    async def main(name):
        await asyncio.Future()

    with pytest.raises(ExpectationFailed, match=complaint):
        Simulation(1, app=main, members=lambda name: listed).run("1s")


def test_built_in_scenario_runs_with_a_report(cli):
    result = cli("run", "kill-one", *APP, "--skip-idle", "--report", "out", "--json", "-").json()
    assert (result["passed"], result["detection"]["count"], result["bytes"]) == (True, 4, 0)
    assert result["skipped"]["seconds"] == 0
    assert '"app":[20,100]' in Path("out/record.jsonl").read_text()


def test_app_option_runs_no_code_that_the_file_names(cli):
    Path("other").mkdir()
    Path("other/heartbeats.py").write_text("raise ValueError")
    cluster = "{app: 'missing:main', app-members: 'missing:members', app-dir: other}"
    Path("case.yaml").write_text(f"{{cluster: {cluster}, duration: 1s}}")
    assert cli("run", "case.yaml", *APP[:2]).status == 0


def test_sweep_measures_the_protocol(cli):
    options = "--set", "network.loss=0%,60%", "--seeds", "1..1", "--jobs", "1", "--each-run"
    Path("case.yaml").write_text("{cluster: {nodes: 5}, duration: 20s}")
    calm, lossy = csv.DictReader(
        cli("sweep", "case.yaml", *APP, *options, "--csv", "-").out.splitlines()
    )
    assert float(calm["flaps"]) == 0 < float(lossy["flaps"])


async def test_lab_shows_the_lists(cli):
    cluster = "{app: 'heartbeats:main', app-members: 'heartbeats:members'}"
    session = SimSession(load_text(f"{{cluster: {cluster}, duration: 1s}}"), 1)
    await session.step(2)
    await session.do({"kill": "node-5"})
    await session.step(5)
    await session.go_to(session.stage.now, redo=False)
    details = await session.node("node-1")
    session.stage.close()
    assert [row.name for row in details.table if row.status == "failed"] == ["node-5"]


@pytest.mark.long
def test_explore_finds_lists_that_never_converge(cli):
    Path("case.yaml").write_text("{cluster: {nodes: 3, scale: 0.3}, duration: 1s}")
    app = "--app", "heartbeats:unforgiving", *APP[2:]
    found = cli("explore", "case.yaml", *app, "--runs", "10", "--jobs", "1")
    assert "convergence: violated" in found.out
    repeat = shlex.split(found.out.partition("repeat: swimnomad ")[2].splitlines()[0])
    assert cli(*repeat).status == 1
    assert cli(*repeat, *APP).status == 0


@pytest.mark.parametrize("scenario", ["kill-one", "partition-heal"])
@pytest.mark.parametrize("adapter", ["on_swim_protocol", "on_aiocluster"])
def test_third_party_protocol_gives_one_result_for_any_hash_seed(adapter, scenario):
    module = f"examples.gossip.{adapter}"
    arguments = scenario, "--app", f"{module}:main", "--app-members", f"{module}:members"
    first, second = (run_with_hash_seed(seed, *arguments) for seed in (1, 2))
    assert first == second
    assert [check["name"] for check in first["checks"] if not check["passed"]] == []
    assert len((ROOT / f"examples/gossip/{adapter}.py").read_text().splitlines()) <= 25


def test_lists_converge_after_an_unnoticed_restart_at_a_new_address():
    async def main(name):
        await asyncio.Future()

    with Simulation(2, app=main, members=lambda _: ["node-1", "node-2"]) as sim:
        sim.restart("node-2", address="new", after="1s")
        sim.run("1s")
        assert sim.result().convergence_s is not None
