"""Containers that a run adds, and those that the user adds during a run."""

import pytest

from swimnomad import Cluster
from tests.containers.shipped_cluster import shipped_cluster
from tests.scripting.test_growth import grow_and_move

pytestmark = [pytest.mark.containers, pytest.mark.needs("engine")]


SCALING = """
import subprocess
from swimnomad import Cluster, checks
from swimnomad.errors import ConfigError

def scale(count):
    subprocess.run(f"docker compose up -d --scale server={count}", shell=True, check=True)

with Cluster(attach=".") as cluster:
    try:
        cluster.start(1)
    except ConfigError as error:
        print(error)
    scale(2)
    cluster.run(until=lambda: {"server-1", "server-2"} <= set(cluster.nodes), timeout="2m")
    cluster.expect(checks.peers(), within="2m")
    cluster.pause("server-1")
    cluster.expect(checks.detected(), within="2m")
    cluster.resume("server-1")
    cluster.expect(checks.converged(), within="2m")
    scale(1)
    cluster.run(until=lambda: cluster.nodes["server-2"] != "running", timeout="1m")
    cluster.run(until="peers")
    print(cluster.nodes, sorted(cluster.logs()))
"""


def test_compose_backend_grows():
    with Cluster(3, raft=True, on="compose") as cluster:
        grow_and_move(cluster)


def test_attached_script_follows_the_servers_that_the_user_adds(tmp_path):
    with shipped_cluster(tmp_path, "three") as project:
        project.up()
        (tmp_path / "scaling.py").write_text(SCALING)
        output = project.shell("python scaling.py")
    assert "would create or change a container of your project" in output
    assert "'server-1': 'running'" in output
    assert "'server-2': 'left'" in output
