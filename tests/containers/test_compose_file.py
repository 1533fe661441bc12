"""Startup, inspection, failures and shutdown of the `docker-compose.yml` cluster."""

import os
import re
import subprocess
import sys
import time
from collections.abc import Iterator

import pytest

from tests.containers.containers_support import (
    PORTS,
    PROJECT,
    ROOT,
    ask,
    compose,
    composed,
    container_of,
    docker,
    statuses,
    wait_for,
    wait_until_healthy,
    wait_until_seen,
)
from tests.containers.shipped_cluster import copy_compose_files
from tests.doc_examples import save_files

pytestmark = [pytest.mark.containers, pytest.mark.needs("engine")]
SERVERS = {f"s{number}.global" for number in range(1, 6)}
ALL_ALIVE = dict.fromkeys(SERVERS, "alive")


@pytest.fixture(scope="module")
def cluster() -> Iterator[None]:
    """Five servers and two clients, all healthy."""
    composed("down", "--volumes", "--timeout", "0")
    try:
        composed("up", "--detach", "--no-build")
        for service in PORTS:
            wait_until_healthy(service)
        yield
    finally:
        composed("down", "--volumes", "--timeout", "0")
    for kind in ("container", "network", "volume"):
        label = f"label=com.docker.compose.project={PROJECT}"
        assert docker(kind, "ls", "--quiet", "--filter", label) == ""


DURATION = re.compile(r"[\d.]+ m?s\b")


# Keep this test first: it needs the ports that `cluster` publishes.
@pytest.mark.smoke
def test_readme_compose_example_runs_from_an_installed_wheel(tmp_path):
    readme = (ROOT / "README.md").read_text()
    section = readme.partition("## Compose")[2].partition("\n## ")[0]
    example, shown = (
        "".join(re.findall(rf"^```{kind}\n(.*?)^```", section, re.M | re.S))
        for kind in ("sh", "text")
    )
    site, directory = tmp_path / "site", tmp_path / "readme-example"
    environment = {**os.environ, "SWIMNOMAD_COMPILE": "none", "XDG_STATE_HOME": str(tmp_path)}
    install = [sys.executable, "-m", "pip", "install", "-q", "--no-deps", "--no-build-isolation"]
    subprocess.run(
        [*install, "--ignore-installed", "--target", site, ROOT], env=environment, check=True
    )
    copy_compose_files(directory)
    save_files("README.md", directory)
    path = f"{site / 'bin'}:{os.path.dirname(sys.executable)}:{os.environ['PATH']}"
    environment |= {"PYTHONPATH": str(site), "PATH": path}

    def shell(script):
        options = {"cwd": directory, "env": environment, "capture_output": True, "text": True}
        return subprocess.run(["bash", "-ec", script], **options, timeout=600)

    try:
        where = shell(f"{sys.executable} -c 'import swimnomad; print(swimnomad.__file__)'")
        assert where.stdout.startswith(str(site))
        assert "passed: drill" in shell("swimnomad run drill --report out").stdout
        done = shell(example)
    finally:
        shell("docker compose down --volumes --timeout 0")
    assert done.returncode == 0, done.stdout + done.stderr
    assert DURATION.sub("", done.stdout) == DURATION.sub("", shown)


@pytest.mark.parametrize("service", PORTS)
@pytest.mark.usefixtures("cluster")
@pytest.mark.smoke
def test_every_published_port_reports_all_members_alive(service: str) -> None:
    wait_until_seen(service, ALL_ALIVE)


@pytest.mark.usefixtures("cluster")
@pytest.mark.smoke
def test_image_includes_c_extensions() -> None:
    code = "import swimnomad.protocol.wire._lzw, swimnomad.sim._schedule as c; print(c.__file__)"
    assert docker("exec", container_of("s1"), "python3", "-c", code).strip().endswith(".abi3.so")


@pytest.mark.usefixtures("cluster")
@pytest.mark.smoke
def test_clients_register_with_the_servers() -> None:
    wait_for(
        "both clients are ready",
        lambda: (
            {(node["Name"], node["Status"]) for node in ask("s2", "/v1/nodes")}
            == {("c1", "ready"), ("c2", "ready")}
        ),
    )


@pytest.mark.usefixtures("cluster")
@pytest.mark.smoke
def test_monitor_streams_the_gossip_messages() -> None:
    wait_until_seen("s1", ALL_ALIVE)
    monitor = [sys.executable, "-m", "swimnomad", "monitor", "--level", "trace"]
    command = ["timeout", "120", *monitor, "--address", f"http://127.0.0.1:{PORTS['s1']}"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            for pattern in (r"s1\S* > s[2-5]\S* +udp +ping seq=", r"> s1\S* +udp +ack seq="):
                assert any(re.search(pattern, line) for line in process.stdout), pattern
        finally:
            process.terminate()


@pytest.mark.usefixtures("cluster")
@pytest.mark.smoke
def test_killed_server_is_marked_failed_until_it_restarts() -> None:
    composed("kill", "s3")
    others = [service for service in PORTS if service != "s3"]
    expected = {**ALL_ALIVE, "s3.global": "failed"}
    for service in others:
        wait_until_seen(service, expected)
    composed("up", "--detach", "--no-build")
    for service in PORTS:
        wait_until_seen(service, ALL_ALIVE)


@pytest.mark.usefixtures("cluster")
def test_agent_exits_promptly_on_sigterm() -> None:
    container = container_of("s5")
    begin = time.monotonic()
    docker("stop", "--time", "30", container)
    assert time.monotonic() - begin < 10
    # The agent exits with status 1 on SIGTERM; 143 or 137 would mean that the signal killed it.
    assert docker("inspect", "--format", "{{.State.ExitCode}}", container) == "1"
    composed("up", "--detach", "--no-build")
    wait_until_seen("s1", ALL_ALIVE)


@pytest.mark.usefixtures("cluster")
@pytest.mark.smoke
def test_only_faults_profile_can_change_the_network() -> None:
    refused = compose("exec", "-T", "--user", "root", "s2", "nft", "list", "ruleset")
    assert refused.returncode != 0
    cut = (
        "add table inet cut; add chain inet cut received { type filter hook input priority 0; }; "
        "add rule inet cut received th dport 4648 drop; "
        "add rule inet cut received th sport 4648 drop"
    )
    composed("run", "--rm", "-T", "faults", "nft", cut, ON="s2")
    wait_for("nobody reaches s2", lambda: statuses("s1")["s2.global"] == "failed")
    composed("run", "--rm", "-T", "faults", "nft", "delete table inet cut", ON="s2")
    wait_until_seen("s1", ALL_ALIVE)


@pytest.mark.usefixtures("cluster")
@pytest.mark.smoke
def test_image_has_no_compiler_root_user_or_build_host_settings() -> None:
    look = "id -u; command -v cc gcc c++ make; cat /etc/pip.conf; env | grep PIP"
    shown = compose("exec", "-T", "s1", "sh", "-c", look).stdout
    assert shown.split() == ["4646"]
    assert "PIP_" not in docker("history", "--no-trunc", "swimnomad")


@pytest.mark.usefixtures("cluster")
def test_agent_leaves_on_sigterm_when_configured() -> None:
    # Keep this test last: the guest remains in the member list.
    flags = "--config /etc/swimnomad --server --node guest --retry-join s1 --leave-on-terminate"
    network = f"{PROJECT}_default"
    guest = docker("run", "--detach", "--network", network, "swimnomad", "agent", *flags.split())
    try:
        wait_for("the guest is there", lambda: statuses("s2").get("guest.global") == "alive")
        docker("stop", "--time", "30", guest)
        assert docker("inspect", "--format", "{{.State.ExitCode}}", guest) == "0"
        wait_for("the guest has left", lambda: statuses("s2")["guest.global"] == "left")
    finally:
        docker("rm", "--force", "--volumes", guest)
