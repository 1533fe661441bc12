"""CPU cgroups: the files written, and cleanup."""

import errno
import os
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

import pytest

from swimnomad.base.cpu_quotas import quota_of
from swimnomad.errors import UsageError
from swimnomad.live.hosts import cpu_groups
from swimnomad.live.hosts.cpu_groups import CpuGroup, group_folder

BUSY = "while True: pass"
MAKER = """
import sys, time
from swimnomad.live.hosts.cpu_groups import CpuGroup, group_folder
with group_folder() as folder:
    CpuGroup(folder / "a").add(int(sys.argv[1]))
    print(folder, flush=True)
    time.sleep(60)
"""


@pytest.mark.parametrize(
    ("share", "quota", "period"),
    [(0.5, 50_000, 100_000), (0.01, 1000, 100_000), (0.002, 1000, 500_000), (0.001, 1000, 10**6)],
)
def test_small_cpu_quotas_get_longer_periods(share: float, quota: int, period: int) -> None:
    assert quota_of(share) == (quota, period)


def test_limit_is_written_in_cgroup_v2_format(tmp_path: Path) -> None:
    (tmp_path / "cpu.max").write_text("max 100000")
    group = CpuGroup(tmp_path)
    group.limit(0.02)
    assert (tmp_path / "cpu.max").read_text() == "2000 100000"
    group.limit(None)
    assert (tmp_path / "cpu.max").read_text() == "max 100000"


def test_missing_cgroup_support_is_reported(tmp_path: Path) -> None:
    mounts = tmp_path / "mountinfo"
    mounts.write_text("30 23 0:26 / /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory\n")
    with (
        pytest.raises(UsageError, match="has no CPU cgroup controller"),
        group_folder(mounts),
    ):
        pass
    mounts.write_text(f"30 23 0:26 / {tmp_path}/no rw - cgroup cgroup rw,cpu,cpuacct\n")
    with pytest.raises(UsageError, match=r"cannot create .*: No such file"), group_folder(mounts):
        pass


@pytest.fixture
def container(tmp_path, monkeypatch):
    """Return the cgroup v2 root of a container: an ordinary group that has processes.

    It applies the rules in the section "Threads" of the kernel's cgroup-v2.rst.
    """
    mkdir, rmdir, write = Path.mkdir, Path.rmdir, Path.write_text

    def make_group(path, *, exist_ok=False):
        if exist_ok and path.exists():
            return
        mkdir(path)
        is_threaded = path != root and "threaded" in (path.parent / "cgroup.type").read_text()
        write(path / "cgroup.type", "domain invalid" if is_threaded else "domain")
        for name in ("cgroup.subtree_control", "cpu.max"):
            write(path / name, "")

    def remove_group(path):
        for file in path.iterdir():
            file.unlink()
        rmdir(path)

    def write_file(path, text):
        is_invalid = (path.parent / "cgroup.type").read_text() == "domain invalid"
        if is_invalid and path.name in ("cgroup.procs", "cgroup.subtree_control"):
            raise OSError(errno.EOPNOTSUPP, "Operation not supported")
        if path == root / "cgroup.subtree_control":
            write(root / "cgroup.type", "domain threaded" if text == "+cpu" else "domain")
        write(path, text)

    root = tmp_path / "cgroup"
    make_group(root)
    monkeypatch.setattr(Path, "mkdir", make_group)
    monkeypatch.setattr(Path, "rmdir", remove_group)
    monkeypatch.setattr(Path, "write_text", write_file)
    return root


def test_container_cgroups_stay_threaded_until_last_run_ends(container):
    for run in ("one", "other"):
        cpu_groups._make(container / run)
        group = CpuGroup(container / run / "host")
        group.add(1)
        group.limit(0.05)
        assert (container / run / "host" / "cpu.max").read_text() == "5000 100000"
    cpu_groups.remove_folder(container / "one")
    assert (container / "cgroup.type").read_text() == "domain threaded"
    cpu_groups.remove_folder(container / "other")
    assert (container / "cgroup.type").read_text() == "domain"


def test_cgroup_v1_group_is_found_under_mounted_subtree(tmp_path, monkeypatch):
    (tmp_path / "job").mkdir()
    (tmp_path / "own").write_text("3:cpu,cpuacct:/docker/abc/job\n")
    (tmp_path / "mounts").write_text(f"30 23 0:26 /docker/abc {tmp_path} rw - cgroup cgroup rw,cpu")
    monkeypatch.setattr(cpu_groups, "_OWN_GROUPS", tmp_path / "own")
    assert cpu_groups._parent(tmp_path / "mounts") == tmp_path / "job"


def test_unprivileged_user_uses_systemd_delegated_subtree(tmp_path, monkeypatch):
    service = tmp_path / "user.slice" / "user@1000.service"
    scope = service / "app.slice" / "run.scope"
    scope.mkdir(parents=True)
    for group in (tmp_path, service.parent, service, scope.parent, scope):
        (group / "cgroup.controllers").write_text("cpu memory pids\n")
    (tmp_path / "own").write_text(f"0::/{scope.relative_to(tmp_path)}\n")
    (tmp_path / "mounts").write_text(f"30 23 0:26 / {tmp_path} rw - cgroup2 cgroup2 rw")
    monkeypatch.setattr(cpu_groups, "_OWN_GROUPS", tmp_path / "own")
    for writable in (service, tmp_path):
        monkeypatch.setattr(os, "access", lambda path, _, top=writable: path.is_relative_to(top))
        assert cpu_groups._parent(tmp_path / "mounts") == writable


@pytest.mark.live
@pytest.mark.needs("cpu groups")
def test_busy_process_is_limited_to_its_cpu_quota() -> None:
    with group_folder() as folder, subprocess.Popen([sys.executable, "-c", BUSY]) as busy:
        try:
            group = CpuGroup(folder / "a")
            group.limit(0.05)
            group.add(busy.pid)
            before, begin = _processor_seconds(busy.pid), time.monotonic()
            wait_until(lambda: time.monotonic() > begin + 1)
            used = _processor_seconds(busy.pid) - before
        finally:
            busy.kill()
    # Allow for one kernel clock tick.
    assert used <= 0.1
    assert not folder.exists()


@pytest.mark.live
@pytest.mark.needs("cpu groups")
def test_cgroup_is_removed_when_command_is_killed() -> None:
    with subprocess.Popen([sys.executable, "-c", BUSY]) as busy:
        command = [sys.executable, "-c", MAKER, str(busy.pid)]
        with subprocess.Popen(command, stdout=subprocess.PIPE) as maker:
            assert maker.stdout is not None
            folder = Path(os.fsdecode(maker.stdout.readline().strip()))
            assert folder.exists()
            maker.kill()
        busy.kill()
    wait_until(lambda: not folder.exists())


def _processor_seconds(pid: int) -> float:
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def wait_until(is_so: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 20
    while not is_so():
        assert time.monotonic() < deadline
        time.sleep(0.02)
