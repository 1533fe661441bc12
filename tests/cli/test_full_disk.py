"""`cluster up` with a state directory on a file system that fills at each of its writes."""

import os
import subprocess
import sys

import pytest

from swimnomad.live.hosts.isolation import sandboxed

pytestmark = [pytest.mark.live, pytest.mark.needs("namespaces", "ip")]
UP = 'ip link set lo up && mount -t tmpfs -o "$0" tmpfs "$XDG_STATE_HOME" && exec "$@"'
PAGE = os.sysconf("SC_PAGE_SIZE")
LIMITS = [*(f"size={pages * PAGE}" for pages in range(1, 6)), "nr_inodes=6", "nr_inodes=10"]


@pytest.mark.parametrize("on", ["live", "sim"])
@pytest.mark.parametrize("limit", LIMITS)
def test_error_names_the_file(tmp_path, on, limit):
    up = [sys.executable, "-m", "swimnomad", "cluster", "up", "-n", "1", "--on", on, "--detach"]
    done = subprocess.run(
        sandboxed("sh", "-c", UP, limit, *up),
        env={**os.environ, "XDG_STATE_HOME": str(tmp_path)},
        capture_output=True,
        text=True,
        timeout=120,
    )
    (line,) = done.stderr.splitlines()
    assert done.returncode == 1
    assert f"{tmp_path}/swimnomad/cluster/" in line
    assert "no space left" in line.lower() or "full" in line.replace(str(tmp_path), "")
