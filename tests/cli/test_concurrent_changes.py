"""Commands that change one local cluster at the same time."""

import json

import pytest

from swimnomad.clusters.cluster import open_cluster
from swimnomad.clusters.places.place import AttachOptions
from tests.cli.test_attach_local import cluster_at, cluster_status, run, start  # noqa: F401

pytestmark = [pytest.mark.live, pytest.mark.real_clock]


def run_together(*commands):
    """Let commands read the cluster before any of them changes it. Return their results."""
    with open_cluster(AttachOptions("local"), "change", lambda: None):
        processes = [start("cluster", *command.split()) for command in commands]
        notes = [process.stdout.readline() for process in processes]
    outputs = [process.communicate(timeout=120)[0].strip() for process in processes]
    assert all("another command is changing" in note for note in notes)
    return sorted(zip((process.returncode for process in processes), outputs, strict=True))


@pytest.mark.parametrize(("on", "base"), [("live", "127.62.92.1"), ("sim", "127.62.93.1")])
def test_commands_take_turns_and_see_each_others_changes(cluster_at, on, base):  # noqa: F811
    with cluster_at(base, "-n", "1", "--on", on):
        added = [(status, text[:8]) for status, text in run_together("add", "add")]
        assert added == [(0, "Added s2"), (0, "Added s3")]
        assert run_together("kill s2", "kill s2")[1] == (1, "swimnomad: s2 is already stopped")
        restarts = run_together("restart s2", "restart s2")
        assert [text.split()[0] for _, text in restarts] == ["Killed", "Started"]
        results = run_together("restart s3", "restart s3", "pause s2")
        assert [status for status, _ in results] == [0, 0, 0]
        assert [node["state"] for node in cluster_status()["nodes"]] == [
            *("running", "paused", "running")
        ]


def test_run_waits_for_a_change(cluster_at, tmp_path):  # noqa: F811
    (tmp_path / "s.yaml").write_text("expect: [converged: ]")
    with cluster_at("127.62.94.1", "-n", "2"):
        with open_cluster(AttachOptions("local"), "change", lambda: None):
            process = start("run", tmp_path / "s.yaml", "--attach=local", "--json", tmp_path / "r")
            note = process.stdout.readline()
        process.communicate(timeout=120)
    assert "another command is changing" in note
    assert json.loads((tmp_path / "r").read_text())["passed"]
