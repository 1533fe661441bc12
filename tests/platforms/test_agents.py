"""Real agents on macOS, and errors for unsupported platform features; see `conftest.py`."""

import re

import pytest

pytestmark = [pytest.mark.real_clock, pytest.mark.live]

FIXTURE_TEST = """
import httpx, pytest
from swimnomad.errors import UsageError

pytest_plugins = ["swimnomad.testing.plugin"]

@pytest.mark.nomad_cluster(3, scale=0.2, clients=1)
def test_cluster(nomad_cluster):
    url = nomad_cluster.http_url("s2")
    assert url.startswith("http://127.0.0.1:")
    assert len(httpx.get(f"{url}/v1/agent/members").json()["Members"]) == 3
    assert httpx.get(f"{nomad_cluster.http_url('c1')}/v1/client/stats").json()["Memory"]
    with pytest.raises(UsageError, match="ifconfig lo0 alias"):
        nomad_cluster.partition("s1")
    nomad_cluster.kill("s3")
    nomad_cluster.wait_until(lambda: nomad_cluster.statuses("s1")["s3"] == "failed")
    nomad_cluster.restart("s3")
    nomad_cluster.wait_converged()
"""


def test_pytest_fixture_works_on_macos(macos):
    (macos.directory / "test_fixture.py").write_text(FIXTURE_TEST)
    assert "1 passed" in macos.python("-m", "pytest", "-q", "test_fixture.py")


@pytest.mark.needs("namespaces", "ip")
def test_local_cluster_works_on_macos(macos):
    commands = "up --nodes 2 --detach", "kill s2", "restart s2", "status", "down"
    text = macos.shell("; ".join(f"swimnomad cluster {one}" for one in commands))
    assert re.search(r"s2 .*127\.0\.0\.1:4656 .*running|s2 .*running .*127\.0\.0\.1:4656", text), (
        text
    )


@pytest.mark.needs("namespaces", "ip")
def test_demo_works_on_macos(macos):
    assert "Nothing is left running." in macos.shell("swimnomad demo")


@pytest.mark.needs("namespaces", "ip")
def test_link_fault_between_agents_sharing_an_address_is_rejected(macos):
    (macos.directory / "cut.yaml").write_text("cluster: {nodes: 2}\nsteps: [{partition: node-1}]")
    assert "ifconfig lo0 alias" in macos.shell("swimnomad run cut.yaml --on live", status=1)


@pytest.mark.parametrize(
    "command",
    [
        "run kill-one --on hosts",
        "run kill-one --on hosts --program consul",
        "compare kill-one --on sim,hosts",
    ],
)
def test_emulated_hosts_require_linux(machine, command):
    (line,) = machine.swimnomad(*command.split(), status=2).splitlines()
    assert "needs Linux;" in line


@pytest.mark.parametrize(
    "command",
    [
        "agent --dev",
        "cluster up",
        "demo",
        "run kill-one --on live",
        "run kill-one --on compose",
        "lab --on live --no-open --port 0",
        "run drill --attach .",
        "run rollout --like local",
        "probe --attach .",
        "diagnose --attach k8s:consul",
    ],
)
def test_real_agents_do_not_run_on_windows(windows, command):
    windows.environment["PATH"] = str(
        windows.directory
    )  # Start no agent, even if the platform check is broken.
    (line,) = windows.swimnomad(*command.split(), status=2).splitlines()
    assert "needs Linux or macOS" in line
