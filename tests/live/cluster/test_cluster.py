"""Clusters of real processes; each test stops every process that it starts."""

import os
import signal
import socket
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import psutil
import pytest
import trio

from swimnomad.clusters.cluster import RunningCluster
from swimnomad.clusters.places.local.processes import ProcessPlace
from swimnomad.errors import ClusterRefusal, OperationError, UsageError
from swimnomad.live.cluster.agent_addresses import AgentAddresses, plan_places
from swimnomad.live.cluster.spec import ClusterSpec
from swimnomad.live.cluster.state import state_home
from swimnomad.live.cluster.stored import StoredCluster
from swimnomad.live.runtime.processes import OwnProcess, ProcessMark, mark_of
from swimnomad.nomad.config.blocks import Ports
from swimnomad.protocol.cluster_events import ignore
from tests.live.live_support import alive_members, fresh_hosts, local_processes, until

pytestmark = pytest.mark.live

LIMIT = 60.0


def spec(count: int = 3, **changes: object) -> ClusterSpec:
    base = fresh_hosts(count)
    return ClusterSpec(**{"count": count, "base": base, **changes})  # type: ignore[arg-type]  # by name


def agents_in(directory: Path) -> list[int]:
    """Return the PIDs of all processes started in a cluster's directory."""
    marker = str(directory)
    return [
        process.pid
        for process in psutil.process_iter()
        if any(marker in word for word in _command_of(process))
    ]


@asynccontextmanager
async def found_in(directory: Path) -> AsyncIterator[ProcessPlace]:
    """Yield a running cluster as another command sees it."""
    place = ProcessPlace(StoredCluster.load(directory))
    async with RunningCluster(place).bound():
        yield place


def _command_of(process: psutil.Process) -> list[str]:
    try:
        return process.cmdline()
    except psutil.Error:
        return []


async def test_cluster_lifecycle_from_up_through_faults_to_down(
    tmp_path: Path,
) -> None:
    with trio.fail_after(LIMIT):
        async with local_processes(spec(2), tmp_path) as place:
            async with found_in(tmp_path) as other:
                status = await other.status()
            assert [(one.name, one.condition, one.alive_seen) for one in status] == [
                ("s1", "running", 2),
                ("s2", "running", 2),
            ]
            assert [one.place.ports for one in status] == [Ports()] * 2
            assert sorted(one.pid or 0 for one in status) == sorted(agents_in(tmp_path))
            with pytest.raises(UsageError, match=r"a cluster is already up, with s1"):
                StoredCluster.create(spec(1), tmp_path)

            s2, condition = place.roster.nodes["s2"], place.stored.condition
            await place.kill(s2)
            assert condition("s2") == "stopped"
            with pytest.raises(UsageError, match="node s2 is not running"):
                await place.kill(s2)
            await sees(place, "s1", 1)
            await place.start(s2)
            await place.wait_ready(s2)
            await sees(place, "s1", 2)
            await sees(place, "s2", 2)

            await place.pause(s2)
            assert condition("s2") == "paused"
            await until(lambda: psutil.Process(place.pid(s2)).status() == psutil.STATUS_STOPPED)
            await place.resume(s2)
            assert condition("s2") == "running"
            await place.leave(s2)  # the process exits on its own
            assert condition("s2") == "stopped"

            # Stop the cluster as a separate CLI invocation would. A zombie child must not count as
            # running.
            await StoredCluster.load(tmp_path).down()
            assert agents_in(tmp_path) == []
    assert StoredCluster.load(tmp_path) is None


async def test_port_in_use_is_reported_before_any_agent_starts(tmp_path: Path) -> None:
    wanted = spec(2)
    with socket.socket() as taken:
        taken.bind((plan_places(wanted.base, 2)[1].host, 4646))
        taken.listen()
        with pytest.raises(UsageError) as caught:
            StoredCluster.create(wanted, tmp_path)
    assert str(caught.value).startswith("node s2 cannot listen on tcp 127.")
    assert "4646: address already in use" in str(caught.value)
    assert os.listdir(tmp_path) == []


async def test_agent_startup_failure_stops_cluster_and_reports_cause(
    tmp_path: Path,
) -> None:
    bad = spec(2, flags=("--encrypt", "AAAA"))
    with trio.fail_after(LIMIT), pytest.raises(OperationError) as caught:
        async with local_processes(bad, tmp_path):
            pytest.fail("the cluster started")
    assert "stopped with status" in str(caught.value)
    assert "key size must be 16, 24 or 32 bytes" in str(caught.value)
    assert agents_in(tmp_path) == []


async def test_cancelled_startup_leaves_no_process(tmp_path: Path) -> None:
    with trio.fail_after(LIMIT), trio.move_on_after(0.2):
        async with local_processes(spec(2), tmp_path):
            await trio.sleep_forever()
    assert agents_in(tmp_path) == []


async def sees(place: ProcessPlace, name: str, count: int) -> None:
    """Wait until a node sees `count` live members. The caller sets the deadline."""
    http = place.roster.nodes[name].addresses.http
    while await alive_members(http) != count:  # noqa: ASYNC110 - another process has no event
        await trio.sleep(0.2)


def test_unknown_node_error_lists_valid_names(tmp_path: Path) -> None:
    cluster = StoredCluster.create(spec(2), tmp_path)
    with pytest.raises(UsageError, match="unknown node 's9': expected one of s1, s2"):
        cluster.condition("s9")


async def test_process_with_reused_pid_is_never_signalled(tmp_path: Path) -> None:
    sleeper = OwnProcess.spawn(["sleep", "60"], tmp_path / "log", ignore)
    try:
        stranger = OwnProcess(ProcessMark(sleeper.mark.pid, "another start"))
        assert not stranger.is_running
        assert not stranger.signal(signal.SIGKILL)
        assert OwnProcess(sleeper.mark).is_running
    finally:
        await sleeper.kill()
    assert mark_of(sleeper.mark.pid) is None


@pytest.mark.skipif(sys.platform != "linux", reason="needs /proc")
async def test_process_runs_until_its_last_thread_has_exited(tmp_path):
    # After SIGKILL, this state lasts only for a moment, in which the ports are still in use.
    code = (
        "import ctypes, threading, time\n"
        "threading.Thread(target=time.sleep, args=[600]).start()\n"
        "ctypes.CDLL(None).pthread_exit(None)\n"
    )
    child = OwnProcess.spawn([sys.executable, "-c", code], tmp_path / "log", ignore)
    try:
        await until(lambda: "zombie" in Path(f"/proc/{child.mark.pid}/status").read_text())
        found = OwnProcess(child.mark)
        assert found.is_running
        await found.kill()
        assert not found.is_running
    finally:
        await child.kill()


async def test_end_kills_process_that_ignores_sigterm_and_resumes_paused_process(
    tmp_path: Path,
) -> None:
    stubborn = OwnProcess.spawn(
        ["sh", "-c", "trap '' TERM; echo up; sleep 60"], tmp_path / "log", ignore
    )
    await until(lambda: (tmp_path / "log").read_bytes() == b"up\n")
    paused = OwnProcess.spawn(["sleep", "60"], tmp_path / "other", ignore)
    paused.signal(signal.SIGSTOP)
    with trio.fail_after(10):
        await paused.end(5)
        await stubborn.end(0.1)
    assert paused.exit_status == -signal.SIGTERM
    assert stubborn.exit_status == -signal.SIGKILL


def test_ports_are_offset_when_only_one_loopback_address_exists() -> None:
    host = "127.0.0.1" if os.uname().sysname != "Linux" else "::1"
    assert plan_places(host, 3) == [
        AgentAddresses(host, Ports(4646, 4647, 4648)),
        AgentAddresses(host, Ports(4656, 4657, 4658)),
        AgentAddresses(host, Ports(4666, 4667, 4668)),
    ]


def test_base_must_be_an_ip_address() -> None:
    with pytest.raises(UsageError, match="must be an IP address, got 'localhost'"):
        plan_places("localhost", 3)


@pytest.mark.parametrize(
    ("base", "why"),
    [
        ("192.0.2.7", "192.0.2.7 is not an address of this machine"),
        ("2001:db8::7", "2001:db8::7"),  # the message depends on whether IPv6 is available
        ("224.0.0.1", "224.0.0.1 is a multicast or broadcast address"),
        ("255.255.255.255", "255.255.255.255 is a multicast or broadcast address"),
    ],
)
def test_non_local_base_address_is_rejected(base: str, why: str) -> None:
    with pytest.raises(UsageError, match=why):
        plan_places(base, 3)


def test_state_directory_follows_xdg_specification(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", "/var/x")
    assert state_home() == Path("/var/x/swimnomad")
    monkeypatch.delenv("XDG_STATE_HOME")
    monkeypatch.setenv("HOME", "/var/me")
    assert state_home() == Path("/var/me/.local/state/swimnomad")


async def test_process_that_cannot_be_recorded_never_runs(tmp_path: Path) -> None:
    started = []

    def fail(process: OwnProcess) -> None:
        started.append(process)
        raise OperationError("the disk is full", may_have_happened=False)

    with pytest.raises(OperationError, match="the disk is full"):
        OwnProcess.spawn(["echo", "running"], tmp_path / "log", fail)
    assert await started[0].wait(LIMIT)
    assert (tmp_path / "log").read_text() == ""


async def test_down_also_stops_a_node_that_another_command_starts_meanwhile(tmp_path: Path) -> None:
    async def add(name: str) -> None:
        other.add([name])
        await other.start(other.roster.nodes[name])

    async with local_processes(spec(1), tmp_path) as place, found_in(tmp_path) as other:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(add, "s2")  # This runs once `down` has read the state.
            await place.stored.down()
        assert other.stored.running() == []
        with pytest.raises(ClusterRefusal, match="stopped by another command"):
            await add("s3")
        assert StoredCluster.load(tmp_path) is None
