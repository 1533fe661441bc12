"""Real programs on port 4647 of simulated servers."""

import socket
import subprocess
import sys

import httpx
import msgspec
import pytest

from swimnomad.live.rpc.limits import RpcLimits
from tests.cli.test_attach_local import cluster_at, run  # noqa: F401 - a fixture
from tests.containers.containers_support import wait_for
from tests.tools.served.api.test_cluster_up import get
from tests.tools.served.gossip.test_real_peers import in_namespace

# ruff: noqa: F811 - that fixture
pytestmark = [pytest.mark.live, pytest.mark.real_clock, pytest.mark.long]
PING = b"\x01" + b"".join(map(msgspec.msgpack.encode, [{"ServiceMethod": "Status.Ping"}, {}]))


def test_faults_apply_and_raft_is_refused(cluster_at):
    address = "127.65.1.2", 4647
    with cluster_at("127.65.1.1", "--on", "sim", "-n", "3"):
        for refused in (b"\x02", b"G"):
            with socket.create_connection(address, timeout=60) as connection:
                connection.sendall(refused)
                assert connection.recv(1) == b""
        run("cluster", "pause", "s2")
        # A paused server has not accepted the connection, so its handshake cannot time out.
        pause = RpcLimits().handshake_timeout + 1
        with socket.create_connection(address, timeout=pause) as connection:
            connection.sendall(PING)
            with pytest.raises(TimeoutError):
                connection.recv(1)
            run("cluster", "resume", "s2")
            connection.settimeout(60)
            assert b"Status.Ping" in connection.recv(1000)
            run("cluster", "kill", "s2")
            assert connection.recv(1) == b""
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection(address)
        run("cluster", "restart", "s2")
        run("cluster", "restart", "s2")
        with socket.create_connection(address, timeout=60) as connection:
            connection.sendall(PING)
            assert b"Status.Ping" in connection.recv(1000)


def test_server_that_is_killed_while_paused_drops_its_connections(cluster_at):
    address = "127.65.9.2", 4647
    with cluster_at("127.65.9.1", "--on", "sim", "-n", "3"):
        with socket.create_connection(address, timeout=60) as accepted:
            accepted.sendall(PING)
            assert b"Status.Ping" in accepted.recv(1000)
            run("cluster", "pause", "s2")
            accepted.sendall(PING[1:])
            with socket.create_connection(address, timeout=60) as waiting:
                run("cluster", "kill", "s2")
                assert accepted.recv(1) == b""
                with pytest.raises(ConnectionResetError):
                    waiting.recv(1)
        run("cluster", "restart", "s2")
        with socket.create_connection(address, timeout=60) as connection:
            connection.sendall(PING)
            assert b"Status.Ping" in connection.recv(1000)


def test_real_client_registers_and_is_called_back(cluster_at, tmp_path):
    flags = "--client", "--node=c1", "--bind=127.65.2.99", "--servers=127.65.2.2:4647"
    command = [sys.executable, "-m", "swimnomad", "agent", *flags, f"--data-dir={tmp_path}/client"]
    with (
        cluster_at("127.65.2.1", "--on", "sim", "-n", "3", "--clients", "1") as url,
        subprocess.Popen(command) as client,
    ):
        try:
            wait_for("both clients", lambda: get(f"{url}/v1/nodes").text.count('"ready"') == 2)
            ids = {node["Address"]: node["ID"] for node in get(f"{url}/v1/nodes").json()}
            target, own = f"node_id={ids['127.65.2.99']}", "http://127.65.2.99:4646/v1"
            memory = get(f"{url}/v1/client/stats?{target}").json()["Memory"]
            assert memory["Total"] == get(f"{own}/client/stats").json()["Memory"]["Total"]
            for stream in (f"{url}/v1/agent/monitor?{target}", f"{own}/event/stream"):
                with httpx.stream("GET", stream, trust_env=False, timeout=60) as response:
                    assert (response.status_code, next(response.iter_text())[0]) == (200, "{")
            run("cluster", "kill", "leader")
            wait_for("a read through the client", lambda: get(f"{own}/nodes").status_code == 200)
            assert "crashed" not in run("cluster", "status")
        finally:
            client.kill()


OTHER_REGION = """
swimnomad cluster up --on sim --product nomad -n 3 --clients 2 --detach
python -c 'from tests.tools.served.alerts.timeline import start_nomad
start_nomad("real", "127.9.0.1", ["127.0.0.1"], region="west", expect=1)'
export NOMAD_ADDR=http://127.9.0.1:4646
until nomad node status -region global && nomad server members; do sleep 0.2; done
curl -s 'http://127.0.0.1:4646/v1/nodes?region=west'
nomad node status -region global "$(nomad node status -region global -quiet | head -1)" 2>&1
"""


@pytest.mark.needs("nomad", "curl", "namespaces", "ip")
def test_real_nomad_of_another_region_queries_simulated_servers(tmp_path):
    output = in_namespace(tmp_path, OTHER_REGION)
    assert "simulated nodes send no RPC to real servers, such as 127.9.0.1:4647" in output
    status = output.rpartition("such as")[2]
    assert "0/10000 MHz" in status
    assert "error" not in status.lower()
