"""Embedded members, saved simulations and path arguments."""

import base64
import subprocess
import sys

import pytest

import swimnomad
from swimnomad import Simulation
from swimnomad.errors import UsageError
from swimnomad.protocol.gossip_keys import checked_key
from swimnomad.scenario.files.loader import load_scenario
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_file, run_scenario
from swimnomad.scripting.events import event_records
from swimnomad.tools.report.reader import read_record
from swimnomad.tools.report.recorder import Recorder


@pytest.mark.parametrize("size", [16, 24, 32])
def test_key_accepts_raw_bytes_base64_bytes_or_text(size):
    raw = bytes(range(size))
    text = base64.b64encode(raw)
    assert {checked_key(key) for key in (raw, text, text + b"\r\n", text.decode())} == {raw}


def test_member_decodes_a_24_byte_key_from_base64_bytes():
    text = base64.b64encode(bytes(range(24)))
    with swimnomad.join([], name="a", bind="127.0.0.1:0", keys=[text]) as member:
        assert member.keys == [text.decode()]


def test_forked_child_does_not_hold_member_port():
    script = """
import os, swimnomad
member = swimnomad.join(name="web", bind="127.0.0.1:0").start()
address = member.address
parent_alive, held = os.pipe()
if os.fork() == 0:
    os.close(held)
    os.read(parent_alive, 1)
    os._exit(0)
member.leave()
with swimnomad.join(name="web", bind=address):
    print("rejoined")
"""
    done = subprocess.run([sys.executable, "-c", script], capture_output=True, timeout=60)
    assert done.stdout == b"rejoined\n", done.stderr


def assert_saved_file_replays(sim, seed, directory):
    sim.save(str(directory / "saved.yaml"))
    record = directory / "record.jsonl"
    scenario = load_scenario(directory / "saved.yaml")
    result = run_scenario(
        scenario, seed, RunOptions(watched_by=Recorder(record), has_journal=False)
    )
    assert event_records(read_record(str(record)).lines) == sim.events()
    assert result.cluster_seconds == pytest.approx(sim.now, abs=1e-6)
    assert result.flaps == sim.result().flaps


@pytest.mark.parametrize("seed", range(1, 5))
def test_saved_file_replays_simultaneous_actions_after_a_rejected_step(seed, tmp_path):
    sim = Simulation(4, seed=seed, start="converged")
    sim.leave("node-1")
    sim.churn(every=1, down=1, duration=3)
    before = sim.now, sim.events()
    with pytest.raises(UsageError):
        sim.kill("node-1", after=1)
    assert (sim.now, sim.events()) == before
    sim.run(1)
    with pytest.raises(UsageError):
        sim.kill("node-1")
    sim.run(5)
    assert_saved_file_replays(sim, seed, tmp_path)


@pytest.mark.parametrize("seconds", [0, 1])
def test_saved_file_and_script_end_at_same_time(seconds, tmp_path):
    sim = Simulation(4, start="converged")
    sim.pause("node-3", duration="30s")
    sim.run(seconds)
    sim.leave("node-2", background=True)
    assert_saved_file_replays(sim, 1, tmp_path)


def test_events_include_every_user_event_delivery():
    sim = Simulation(3, start="converged")
    for _ in range(2):
        sim.event("deploy")
        sim.run(2)
    deliveries = [(one["node"], one["detail"]) for one in sim.events("user-event")]
    assert sorted(deliveries) == sorted(2 * [(node, "deploy") for node in sim.nodes])
    times = [one["time"] for one in sim.events()]
    assert times == sorted(times)


def test_run_file_accepts_strings(tmp_path):
    (tmp_path / "a.yaml").write_text("cluster: {nodes: 2}\nduration: 1s\n")
    assert run_file(str(tmp_path / "a.yaml"), journal_path=str(tmp_path / "journal")).passed
    assert (tmp_path / "journal").stat().st_size


def test_script_result_lists_product_assumptions():
    summary = Simulation(3, product="serf", raft=True).result().summary
    assert any("Serf agent has no Raft" in sentence for sentence in summary)
