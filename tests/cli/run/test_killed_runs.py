"""Nothing outlives a run that gets SIGKILL. tests/containers has the cases with containers.

The cleaner inherits the run's output, so the end of that output is the end of the clean-up.
"""

import os
import signal
import subprocess
import sys
from contextlib import contextmanager, suppress

import psutil
import pytest

from tests.cli.test_attach_local import cluster_at, cluster_status, run  # noqa: F401
from tests.containers.containers_support import wait_for

pytestmark = [pytest.mark.live, pytest.mark.real_clock]
SCENARIO = "cluster: {nodes: 2}\nsteps: [{pause: node-1}]\nduration: 10m\n"
FAULTS = """\
steps: [{write: {rate: 1, for: 5m}}, {after: 2s, partition: s1}, {pause: s2}, {kill: s3}]
duration: 10m
"""
RUN = ["-m", "swimnomad", "run", "s.yaml"]
RUN_FILE = "from swimnomad.scenario.run import run_file; run_file('s.yaml', on='live')"
HOSTS = pytest.mark.needs("namespaces", "ip", "nft")


@contextmanager
def killed_at_exit(directory, scenario, *arguments):
    """Start Python, and kill its process group after the block. Then wait for the clean-up."""
    (directory / "s.yaml").write_text(scenario)
    (directory / "tmp").mkdir()
    with subprocess.Popen(
        [sys.executable, *arguments],
        cwd=directory,
        env={**os.environ, "TMPDIR": str(directory / "tmp")},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        start_new_session=True,
    ) as process:
        try:
            yield process
        finally:
            os.killpg(process.pid, signal.SIGKILL)
            process.output = process.communicate(timeout=120)[0]
    assert "Traceback" not in process.output


def agents_in(directory):
    """Return the status of each process whose arguments name a node's files in a directory."""
    statuses = []
    for process in psutil.process_iter():
        with suppress(psutil.Error):
            words = process.cmdline()
            if "agent" in words and any(str(directory) in word for word in words):
                statuses.append(process.status())
    return statuses


@pytest.mark.parametrize(
    "arguments",
    [
        pytest.param([*RUN, "--on", "live"], id="live"),
        pytest.param([*RUN, "--on", "hosts"], id="hosts", marks=HOSTS),
        pytest.param(["-m", "swimnomad", "lab", "s.yaml", "--on=live", "--port=0"], id="lab"),
        pytest.param(["-c", RUN_FILE], id="run_file"),
    ],
)
def test_running_and_paused_agents_and_their_files_are_removed(tmp_path, arguments):
    with killed_at_exit(tmp_path, SCENARIO, *arguments):
        wait_for("a paused agent", lambda: "stopped" in agents_in(tmp_path), 120)
    assert agents_in(tmp_path) == list((tmp_path / "tmp").iterdir()) == []


def test_agents_that_are_being_started_are_stopped(tmp_path):
    with killed_at_exit(tmp_path, "cluster: {nodes: 20}\nduration: 10m", *RUN, "--on", "live"):
        wait_for("the first agent", lambda: agents_in(tmp_path), 120, interval=0)
    assert agents_in(tmp_path) == list((tmp_path / "tmp").iterdir()) == []


def test_report_keeps_the_logs(tmp_path):
    with killed_at_exit(tmp_path, SCENARIO, *RUN, "--on", "live", "--report", "out"):
        wait_for("a paused agent", lambda: "stopped" in agents_in(tmp_path), 120)
    assert "agent started" in (tmp_path / "out/agents/node-2.log").read_text()


@pytest.mark.long
@pytest.mark.parametrize("keeps_faults", [False, True])
def test_faults_on_an_attached_cluster_are_undone(cluster_at, tmp_path, keeps_faults):  # noqa: F811
    def has_all_faults():
        return cluster_status()["nodes"][2]["state"] == "stopped"

    flags = ["--attach", "local", *["--keep-faults"] * keeps_faults]
    with cluster_at(f"127.62.{90 + keeps_faults}.1", "-n", "7"):
        with killed_at_exit(tmp_path, FAULTS, *RUN, *flags) as process:
            wait_for("all faults", has_all_faults, 120)
        kept = ["partition", "pause", "kill"] if keeps_faults else []
        assert [fault.split()[0] for fault in cluster_status()["faults"]] == kept
        assert ("Undone: kill s3" in process.output) != keeps_faults
        assert "no difference from before the first fault" in run("cluster", "heal")
