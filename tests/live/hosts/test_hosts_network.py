"""Hosts with real kernel network links, and errors when namespaces are unavailable."""

import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

import psutil
import pytest

from swimnomad.errors import UsageError
from swimnomad.live.hosts import isolation
from swimnomad.live.hosts.isolation import isolated
from swimnomad.live.runtime.processes import mark_of
from tests.live.hosts_probe import measure

pytestmark = pytest.mark.live

SLEEPER = "tests.live.hosts_sleeper"
ROOT = Path(__file__).resolve().parents[3]


@pytest.mark.real_clock
@pytest.mark.needs("namespaces", "tun", "ip", "nft")
def test_link_faults_apply_per_direction_and_transport() -> None:
    found = measure()
    for name in ("quiet", "mended", "another host beside the cut"):
        assert found[name]["back"] == 1, name
        assert found[name]["trip"] < 0.04, name
        assert found[name]["connects"], name
    assert (found["udp blocked"]["back"], found["udp blocked"]["connects"]) == (0, True)
    assert (found["tcp blocked"]["back"], found["tcp blocked"]["connects"]) == (1, False)
    assert (found["cut"]["back"], found["cut"]["connects"]) == (0, False)
    assert 0.35 < found["half lost"]["back"] < 0.65  # six standard deviations for 400 packets
    assert 0.05 <= found["slow"]["trip"] < 0.2
    # At normal priority the forwarder would delay or drop packets on a busy machine.
    if os.geteuid() == 0:
        assert found["forwarder"]["policy"] == os.SCHED_RR


@pytest.mark.needs("namespaces")
def test_killed_command_leaves_no_processes() -> None:
    with subprocess.Popen([sys.executable, "-c", MAKER], stdout=subprocess.PIPE, cwd=ROOT) as maker:
        assert maker.stdout is not None
        sleeper = int(maker.stdout.readline())
        first = mark_of(sleeper)
        assert first is not None
        maker.kill()
        wait_until(lambda: mark_of(sleeper) is None)


@pytest.mark.needs("namespaces")
def test_cleanup_stops_only_processes_orphaned_by_killed_command() -> None:
    with (
        subprocess.Popen([sys.executable, "-c", MAKER], stdout=subprocess.PIPE, cwd=ROOT) as other,
        subprocess.Popen([sys.executable, "-c", MAKER], stdout=subprocess.PIPE, cwd=ROOT) as maker,
    ):
        assert maker.stdout is not None
        assert other.stdout is not None
        left, others = int(maker.stdout.readline()), int(other.stdout.readline())
        try:
            # A stopped process cannot notice that its parent command exited.
            os.kill(left, signal.SIGSTOP)
            wait_until(lambda: psutil.Process(left).status() == psutil.STATUS_STOPPED)
            maker.kill()
            maker.wait()
            assert left in isolation.remove_leftovers()
            assert mark_of(left) is None
            assert mark_of(others) is not None
        finally:
            other.kill()
    wait_until(lambda: mark_of(others) is None)


@pytest.mark.needs("namespaces")
def test_containerized_command_processes_are_not_treated_as_orphans() -> None:
    command = isolation.sandboxed(sys.executable, "-c", MAKER)
    with subprocess.Popen(command, stdout=subprocess.PIPE, cwd=ROOT) as maker:
        try:
            assert maker.stdout is not None
            assert maker.stdout.readline()
            made = {child.pid for child in psutil.Process(maker.pid).children(recursive=True)}
            assert not made & {left.pid for left in isolation.find_leftovers()}
        finally:
            maker.kill()


def wait_until(holds: Callable[[], bool]) -> None:
    """Poll for a condition that depends on other processes."""
    deadline = time.monotonic() + 20
    while not holds():
        assert time.monotonic() < deadline
        time.sleep(0.02)


MAKER = f"""
import subprocess, sys
from swimnomad.live.hosts.isolation import isolated
place = subprocess.Popen(isolated({SLEEPER!r}), stdin=subprocess.PIPE, stdout=subprocess.PIPE)
place.stdout.readline()
print(open(f"/proc/{{place.pid}}/task/{{place.pid}}/children").read().split()[0], flush=True)
place.wait()
"""


@pytest.mark.parametrize(
    ("setting", "value", "remedy"),
    [
        ("kernel/apparmor_restrict_unprivileged_userns", "1", "unprivileged_userns=0`"),
        ("kernel/unprivileged_userns_clone", "0", "kernel.unprivileged_userns_clone=1`"),
        ("kernel/unprivileged_userns_clone", "1", "--privileged; elsewhere, run as root"),
    ],
)
def test_namespace_permission_error_includes_explanation(
    setting, value, remedy, tmp_path, monkeypatch
):
    (tmp_path / "kernel").mkdir()
    (tmp_path / setting).write_text(f"{value}\n")
    (tmp_path / "unshare").write_text("#!/bin/sh\necho 'unshare: not permitted' >&2; exit 1")
    (tmp_path / "unshare").chmod(0o755)
    (tmp_path / "mount").touch(mode=0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr(isolation, "_SYSCTL", tmp_path)
    with pytest.raises(UsageError, match=r"for the hosts \(not permitted\)") as caught:
        isolation.check_possible()
    assert str(caught.value).endswith(remedy)


@pytest.mark.parametrize("tool", ["unshare", "ip", "nft"])
def test_missing_program_error_includes_program_name(
    tool: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for other in {"unshare", "mount", "ip", "nft"} - {tool}:
        (tmp_path / other).touch(mode=0o755)
    monkeypatch.setattr(isolation, "_ADMIN_DIRECTORIES", ())
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(UsageError, match=f"the program {tool} is missing.*install the package"):
        isolation.check_possible(("ip", "nft"))


def test_init_process_identifies_its_owner() -> None:
    own = mark_of(os.getpid())
    assert own is not None
    assert isolated(SLEEPER)[-2:] == ["--isolated-for", f"{own.pid}:{own.start}"]
