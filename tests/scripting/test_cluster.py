"""`swimnomad.Cluster`: one script on simulated nodes and on real agents."""

import pickle
import re
import signal
import socket
import subprocess
import sys
import traceback
from contextlib import suppress
from pathlib import Path

import httpx
import psutil
import pytest

from swimnomad import Cluster, ExpectationFailed, checks
from swimnomad.errors import ConfigError, SwimnomadError, UsageError
from swimnomad.scenario.files.loader import load_text
from tests.cli.test_attach_local import cluster_at, cluster_status  # noqa: F401 - a fixture
from tests.clusters.test_docker_engine import put_docker
from tests.containers.containers_support import wait_for

SCRIPT = Path(__file__).parents[2] / "scenarios" / "crash_anywhere.py"
REAL = [pytest.mark.live, pytest.mark.real_clock]
LIVE = pytest.param("live", marks=REAL)
HOSTS = pytest.param("hosts", marks=pytest.mark.needs("namespaces", "ip", "nft"))


def run_script(directory, *words, env=None):
    """Run the example that takes its cluster from the command line, and return its output."""
    command = [sys.executable, SCRIPT, *words]
    done = subprocess.run(
        command, cwd=directory, env=env, capture_output=True, text=True, timeout=600
    )
    assert done.returncode == 0, done.stderr
    assert (directory / "crash.html").exists()
    return done.stdout


def assert_failover(output):
    """Check that the example has killed the leader, and that another server has taken over."""
    old = re.search(r"^killed the leader, (\S+)$", output, re.M)[1]
    new = re.search(r"^all servers agreed on (\S+) as the leader", output, re.M)[1]
    assert new != old
    assert f"all peers listed {old} as failed" in output
    assert "ignored" not in output
    assert "wrote the report to crash.html" in output


def is_listening(url):
    with socket.socket() as probe:
        return probe.connect_ex((url.host, url.port)) == 0


@pytest.mark.parametrize(
    "on", ["sim", pytest.param("live", marks=[pytest.mark.live, pytest.mark.slow])]
)
def test_example_passes(tmp_path, on):
    assert_failover(run_script(tmp_path, "--on", on))


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"on": "model"}, "on: expected one of sim, live"),
        ({"on": "live", "attach": "local"}, "cannot be combined"),
        ({"on": "live", "app": "json:loads"}, "app: not supported on live"),
        ({"on": "live", "skip_idle": True}, "not supported on real agents"),
        ({"datacenter": "dc1"}, "require `attach`"),
        ({"keep_faults": True}, "require `attach`"),
        ({"allow_remote_engine": True}, "require `attach`"),
    ],
)
def test_invalid_cluster_is_refused(options, message):
    with pytest.raises(ConfigError, match=message):
        Cluster(3, **options)


@pytest.mark.parametrize("on", [LIVE, HOSTS])
def test_real_agents_are_observed_between_calls(on):
    with Cluster(3, on=on) as cluster, cluster.http("s1", timeout=60) as api:
        with pytest.raises(ConfigError, match=f"not supported on {on}"):
            cluster.conflict("s2")
        with pytest.raises(UsageError, match="node-2 is running; it must be paused"):
            cluster.resume("s2")
        assert not cluster.events("step", "check")

        # The pause must end while the script is waiting for this reply.
        cluster.pause("s1", duration="300ms")
        assert api.get("/v1/agent/self").is_success
        with api.stream("GET", "/v1/swimnomad/events") as endless:
            assert next(endless.iter_raw())

        crash = cluster.kill("s3")
        with cluster.http("s3") as dead, pytest.raises(httpx.ConnectError):
            dead.get("/v1/agent/self")

        def failures():
            events = cluster.events("member")
            return [one for one in events if (one["member"], one["status"]) == ("node-3", "failed")]

        wait_for("both peers detect the crash", lambda: len(failures()) == 2, 120)
        own, _, crashed = cluster.members("s1")
        assert (own.tags["role"], crashed.name, crashed.status) == ("nomad", "node-3", "failed")
        cluster.restart("s3")
        detected = cluster.expect(checks.detected(), within="2m", of=crash.id)
        kill = next(one for one in cluster.events("step") if one["status"] == "kill")
        assert detected.after_s == pytest.approx(failures()[1]["time"] - kill["time"], abs=0.01)
        with pytest.raises(UsageError, match="load cannot start this late"):
            cluster.expect(checks.load(messages_per_second=100), always=True)
        assert "EventMemberFailed" in cluster.logs()["node-1"]
    assert (cluster.result().backend, cluster.result().checks) == (on, (detected,))
    saved = load_text(cluster.scenario(), on)
    assert [step.word for step in saved.steps] == ["pause", "kill", "restart"]
    with pytest.raises(UsageError, match="was closed"):
        cluster.kill("s1")


@pytest.mark.parametrize("on", [LIVE])
def test_check_that_fails_after_the_last_call_fails_the_block(on):
    def script():
        with Cluster(2, on=on) as cluster:
            cluster.expect(checks.status("s2", "alive"), always=True)
            cluster.kill("s2")
            wait_for("the check fails", lambda: cluster.events("check"), 120)

    with pytest.raises(ExpectationFailed, match=r"node-2 \(killed\) as failed"):
        script()


INTERRUPTED = """
import signal
from swimnomad import Cluster

signal.signal(signal.SIGINT, signal.default_int_handler)
with Cluster(2, on="live") as cluster:
    cluster.pause("s1")
    print(cluster.http("s1").base_url, flush=True)
    cluster.run("5m")
"""


@pytest.mark.parametrize(
    "ending",
    [pytest.param(one, marks=REAL) for one in (signal.SIGINT, signal.SIGKILL, signal.SIGTERM)],
)
def test_agents_stop_when_the_script_is_interrupted_or_killed(ending):
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    with subprocess.Popen([sys.executable, "-c", INTERRUPTED], text=True, **pipes) as script:
        url = httpx.URL(script.stdout.readline().strip())
        was_listening = is_listening(url)
        (worker,) = psutil.Process(script.pid).children()
        if ending == signal.SIGTERM:  # A CI runner sends it to both at once.
            worker.suspend()
            worker.terminate()
        script.send_signal(ending)
        with suppress(psutil.NoSuchProcess):
            worker.resume()
        script.communicate(timeout=120)  # The pipes close when the clean-up has ended.
    assert (script.returncode, was_listening, is_listening(url)) == (-ending, True, False)


@pytest.mark.live
@pytest.mark.real_clock
def test_attached_cluster_is_restored_after_an_exception_and_verified(cluster_at):  # noqa: F811
    with pytest.raises(SwimnomadError, match="cluster"):
        Cluster(attach="local")
    with cluster_at("127.62.85.1", "-n", "3", "--clients", "1"):
        cluster = Cluster(attach="local")
        with pytest.raises(ConfigError, match="must be left as it was"), cluster:  # noqa: PT012
            assert cluster.kill("node-3").nodes == ("s3",)
            assert cluster.pause("c1").nodes == ("c1",)
            assert cluster.pause("random 2", duration="100ms").nodes in [("s1", "s2"), ("s2", "s1")]
            cluster.restart("s3", data="empty")
        assert cluster.result().passed
        assert any(note.startswith("Found ") for note in cluster.result().notes)
        assert {node["state"] for node in cluster_status()["nodes"]} == {"running"}

        # No step has stopped this node, so nothing undoes that.
        with (  # noqa: PT012
            pytest.raises(ExpectationFailed, match="s2 is stopped"),
            Cluster(attach="local") as again,
        ):
            with again.http("s2", timeout=60) as api:
                api.put("/v1/swimnomad/leave")
            wait_for("s2 stops", lambda: cluster_status()["nodes"][1]["state"] != "running", 120)


@pytest.mark.live
@pytest.mark.real_clock
def test_keep_faults_leaves_an_attached_node_paused(cluster_at):  # noqa: F811
    with cluster_at("127.62.86.1", "-n", "1", "--clients", "1"):
        with Cluster(attach="local", keep_faults=True) as cluster:
            with cluster.http("client-1") as api:
                assert api.base_url.host == "127.62.86.2"
            cluster.pause("c1")
        assert [node["state"] for node in cluster_status()["nodes"]] == ["running", "paused"]


def test_remote_engine_requires_allow_remote_engine(monkeypatch, tmp_path):
    put_docker(monkeypatch, tmp_path, version="exit 1")
    monkeypatch.setenv("DOCKER_HOST", "ssh://engine.invalid")
    with pytest.raises(UsageError, match="is on another machine"):
        Cluster(attach=tmp_path)
    with pytest.raises(UsageError, match="cannot connect to the Docker engine"):
        Cluster(attach=tmp_path, allow_remote_engine=True)


def test_traceback_shows_the_public_name_of_a_failure():
    with Cluster(2) as cluster, pytest.raises(ExpectationFailed) as raised:
        cluster.expect(checks.status("s2", "failed"))
    (line,) = traceback.format_exception_only(raised.value)
    assert line.startswith("swimnomad.ExpectationFailed: FAIL")
    assert pickle.loads(pickle.dumps(raised.value)).check == raised.value.check


@pytest.mark.parametrize("check", [checks.status("s3", "failed"), checks.converged()])
def test_check_gives_a_time_of_the_run_unless_it_counts_from_a_step(check):
    with Cluster(3) as cluster:
        cluster.kill("s3", at="60s")
        from_step = cluster.expect(check, within="30s")
        assert from_step.measured.endswith(f" after {from_step.after_s:.3g} s")
        assert cluster.expect(check).measured.endswith(f" at {60 + from_step.after_s:.3g} s")
