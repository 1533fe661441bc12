"""The user's tools as nodes beside Raft servers."""

from textwrap import dedent

import pytest

from swimnomad import Cluster, ExpectationFailed, checks
from swimnomad.cli import main
from swimnomad.errors import ConfigError
from tests.test_docs import ROOT

pytestmark = pytest.mark.slow

HOSTS = ("namespaces", "ip", "nft")
ON = ["sim", pytest.param("hosts", marks=pytest.mark.needs(*HOSTS))]
NODES = ["s1", "s2", "s3", "tool"]
WATCHER = str(ROOT / "examples/watcher/as-a-node.yaml")
POLLER = """
    import sys, time, urllib.request
    last = None
    while True:
        try:
            answer = urllib.request.urlopen("http://s1:4646/v1/agent/members", timeout=1).status
        except OSError as error:
            answer = type(getattr(error, "reason", error)).__name__
            answer = getattr(error, "code", answer)
        if answer != last:
            print("answer:", last := answer)
        time.sleep(0.2)
"""


def with_tool(tmp_path, source, *, test=False, arguments=(), **options):
    (tmp_path / "tool.py").write_text(dedent(source))
    command = ["python", "tool.py", *arguments]
    program = {"command": command, "directory": str(tmp_path), "test": test}
    options.setdefault("raft", True)
    return Cluster(NODES, programs={"own": program}, kind={"own": ["tool"]}, **options)


def answers(cluster):
    return [
        line.split()[-1]
        for line in cluster.logs().get("tool", "").splitlines()
        if "answer:" in line
    ]


@pytest.mark.parametrize("on", ON)
def test_tool_meets_the_faults_of_the_api_the_network_and_the_server(tmp_path, on):
    with with_tool(tmp_path, POLLER, on=on) as cluster:
        faults = {
            "503": lambda: cluster.api_fault("s1", status=503),
            "ConnectionResetError": lambda: cluster.api_fault("s1", reset=True),
            "TimeoutError": lambda: cluster.partition("tool"),
        }

        def wait_for(answer):
            while answers(cluster)[-1:] != [answer]:
                assert cluster.now < 60, answers(cluster)
                cluster.run("1s")

        for answer, inject in faults.items():
            wait_for("200")
            inject()
            wait_for(answer)
            cluster.heal()
        cluster.kill("s1")
        wait_for("ConnectionRefusedError")
        cluster.restart("s1")
        wait_for("200")
        assert list(cluster.nodes) == ["s1", "s2", "s3"]


@pytest.mark.parametrize("on", ON)
def test_test_program_starts_in_a_ready_cluster_and_keeps_its_connection(tmp_path, on):
    source = """
        import http.client, json, sys
        assert [peer.rpartition(":")[2] for peer in sys.argv[1].split(",")] == ["4648"] * 3
        connection = http.client.HTTPConnection("s2", 4646)

        def ask(method, path, body=None):
            connection.request(method, path, body)
            response = connection.getresponse()
            return response.status, response.read()

        assert json.loads(ask("GET", "/v1/status/leader?stale")[1])
        port, path = connection.sock.getsockname(), "/v1/operator/autopilot/configuration"
        assert ask("PUT", path, '{"MaxTrailingLogs": 7}' + " " * 500_000)[0] == 200
        assert json.loads(ask("GET", path)[1])["MaxTrailingLogs"] == 7
        assert ask("GET", "/nothing")[0] == 404
        assert connection.sock.getsockname() == port
    """
    with with_tool(tmp_path, source, test=True, arguments=["{peers}"], on=on) as cluster:
        cluster.expect(checks.finished("tool"), within="60s")


@pytest.mark.parametrize("on", ON)
def test_tool_can_be_paused_killed_and_restarted_but_no_glob_stops_it(tmp_path, on):
    with with_tool(tmp_path, POLLER, on=on) as cluster:
        cluster.run(until=lambda: answers(cluster), timeout="30s")
        cluster.pause("tool")
        cluster.resume("tool")
        cluster.kill("tool")
        cluster.restart("tool")
        cluster.run(until=lambda: answers(cluster) == ["200", "200"], timeout="30s")
        assert cluster.kill("*").nodes == ("s1", "s2", "s3")


def test_bytes_that_are_not_http_break_no_port(tmp_path):
    source = """
        import socket
        for port in (4646, 4647, 4648):
            with socket.create_connection(("s1", port), timeout=30) as connection:
                connection.sendall(b"\\x01nonsense\\r\\n\\r\\n")
                try:
                    reply = connection.recv(99)
                except OSError:
                    reply = b""
                assert reply.startswith(b"HTTP/1.1 400") == (port == 4646), reply
    """
    with with_tool(tmp_path, source, test=True) as cluster:
        cluster.expect(checks.finished("tool"), within="2m")
        cluster.expect(checks.leader())


def test_exception_of_a_tool_fails_the_run(tmp_path):
    with (
        pytest.raises(ExpectationFailed, match="ZeroDivisionError"),
        with_tool(tmp_path, "import time; time.sleep(1); 1 / 0") as cluster,
    ):
        cluster.run("5s")


def test_script_can_query_a_tool_and_the_nomad_clients_stay_ready(tmp_path):
    source = """
        import http.server
        http.server.HTTPServer(("", 8000), http.server.SimpleHTTPRequestHandler).serve_forever()
    """
    with with_tool(tmp_path, source, product="nomad", clients=2) as cluster:
        assert "tool.py" in cluster.http("tool").get("/").text
        nodes = cluster.http("s1").get("/v1/nodes").json()
        assert [node["Status"] for node in nodes] == ["ready", "ready"]


def test_what_a_tool_cannot_do_is_refused(tmp_path):
    with with_tool(tmp_path, POLLER) as cluster:
        with pytest.raises(ConfigError, match="'tool' selects only tools, which do not gossip"):
            cluster.force_leave("tool")
        with pytest.raises(ConfigError, match="tool runs a tool, and has no Agent API"):
            cluster.api_fault("tool", hang=True)
        with pytest.raises(ConfigError, match="cannot become a tool"):
            cluster.restart("s1", program="own")
    with pytest.raises(ConfigError, match="tool runs a tool, and cannot be a server"):
        with_tool(tmp_path, POLLER, servers=4)
    with pytest.raises(ConfigError, match="needs `raft: true`"):
        with_tool(tmp_path, POLLER, raft=False)
    with pytest.raises(ConfigError, match=r"Consul is not simulated.*use --on hosts"):
        with_tool(tmp_path, POLLER, product="consul")


@pytest.mark.usefixtures("python_with_httpx")
def test_unchanged_watcher_pages_as_a_node(tmp_path):
    options = "--allow-commands", "--logs", str(tmp_path), "--check-repeatable"
    assert main(["run", WATCHER, *options]) == 0
    assert (tmp_path / "watcher.log").read_text().count("PAGE: too few servers") == 1


@pytest.mark.long
@pytest.mark.needs(*HOSTS)
@pytest.mark.usefixtures("python_with_httpx")
def test_unchanged_watcher_pages_on_hosts(tmp_path):
    report = tmp_path / "report.html"
    assert main(["run", WATCHER, "--allow-commands", "--on", "hosts", "--report", str(report)]) == 0
    (log,) = tmp_path.rglob("watcher.log")
    assert log.read_text().count("PAGE: too few servers") == 1
