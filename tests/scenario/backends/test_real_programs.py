"""Scenarios on real Consul, Nomad, Alertmanager, the examples, and programs that misbehave."""

import json
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from swimnomad.errors import OperationError, UsageError
from swimnomad.live.hosts.capped_log import LOG_BYTES_MAX
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.files.shipped import find_scenario
from swimnomad.scenario.launching.building import NO_JOURNAL, RunOptions
from swimnomad.scenario.run import run_file, run_scenario
from tests.live.hosts.ordinary_user import ordinary_user

EXAMPLES = Path(__file__).resolve().parents[3] / "examples"
pytestmark = [pytest.mark.live, pytest.mark.needs("namespaces", "ip", "nft")]

# Limits are generous because these tests check behaviour, not speed.
CRASH = """
steps: [{after: converged, kill: node-2, id: crash}]
expect: [{detected: , within: 2m, of: crash}, agree]
"""
SERVER = """
import http.server, sys
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(sys.argv[1].encode())
    def log_message(self, *_): pass
print("serving", sys.argv[1])
import socketserver
socketserver.TCPServer(("", 8080), Handler).serve_forever()
"""
PROBER = """
import http.server, json, socket, socketserver
def is_up(number):  # The kernel of a host refuses the connection only if its node is dead.
    with socket.socket() as probe:
        return probe.connect_ex((f"node-{number}", 8080)) == 0
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        members = [{"name": f"node-{number}"} for number in range(1, 6) if is_up(number)]
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps({"members": members}).encode())
socketserver.ThreadingTCPServer.request_queue_size = 1000
socketserver.ThreadingTCPServer(("", 8080), Handler).serve_forever()
"""


def run(text, **options):
    result = run_scenario(
        load_text(text, "hosts"), options=RunOptions(on="hosts", allow_commands=True, **options)
    )
    assert result.passed, result.checks
    return result


def cluster_of(program, nodes=3, **keys):
    return f"cluster: {json.dumps({'nodes': nodes, 'program': program, **keys})}\n"


def python(code, *arguments, **keys):
    return {"command": [sys.executable, "-c", code, *arguments], **keys}


@pytest.mark.needs("consul")
def test_unprivileged_user_can_run_a_built_in_scenario_on_consul():
    with ordinary_user() as user:
        shutil.copy(shutil.which("consul"), user.home / "consul-1.7")
        words = "-m swimnomad run kill-one --on hosts --program consul --binary consul-1.7"
        command = user.python(*words.split(), "--report", "out", "--json", "-")
        done = subprocess.run(command, capture_output=True, text=True, timeout=300)
        assert done.stdout, done.stderr
        result = json.loads(done.stdout)
        logs = [path.read_text() for path in (user.home / "out" / "agents").glob("*.log")]
        assert (user.home / "out" / "report.html").exists()
    assert result["detection"]["count"] >= 4
    assert result["settings"]["suspicion_mult"] == "3"
    assert result["settings"]["disable_update_check"] == "true"
    assert len(logs) == 5
    assert sum("EventMemberFailed" in log for log in logs) >= 4


@pytest.mark.needs("consul")
def test_consul_servers_are_upgraded_and_elect_a_new_leader(tmp_path):
    # The "upgrade" runs the same binary with different arguments, which show up in its log.
    result = run(
        """
        cluster:
          nodes: 3
          raft: true
          cleanup: false
          encrypt: true
          product: consul
          overrides: {probe_interval: 500ms, probe_timeout: 200ms, suspicion_mult: 20}
          program: consul
          programs: {new: {product: consul, args: [-log-level=debug]}}
        steps:
          - {after: leader, kill: leader, id: crash}
          - {after: {status: {of: of crash, as: failed}}, restart: {target: of crash, program: new}}
          - {after: converged, leave: of crash, id: gone}
        expect:
          - {leader: , within: 1m, of: crash}
          - {status: {of: of crash, as: left}, within: 1m, of: gone}
        """,
        keep_in=tmp_path,
    )
    assert result.detection.count == 2
    assert result.detection.p50_s > 10, "the overrides: by default a suspicion lasts 4 s"
    logs = [path.read_text() for path in tmp_path.glob("*.log")]
    assert sorted("[DEBUG]" in log for log in logs) == [False, False, True]
    assert all("Gossip: true" in log for log in logs)


@pytest.mark.needs("consul")
def test_consul_clients_write_from_their_zone_and_apply_new_settings(tmp_path):
    result = run(
        """
        cluster: {program: consul, zones: {a: [server], b: [web]}, servers: server}
        steps:
          - {after: leader, write: {from: b, for: 20s, rate: 5, clients: 100}}
          - {after: 3s, partition: {side: b, for: 2s}}
          - {after: 20s, leave: clients}
          - restart:
              target: web
              overrides: {encrypt: true, verify_incoming: false, verify_outgoing: false}
        expect: [linearizable, no-lost-writes, peers, {converged: , within: 1m}]
        """,
        keep_in=tmp_path,
    )
    assert result.write_outage_s > 1
    log = (tmp_path / "web.log").read_text()
    assert re.findall(r"Gossip: (\w+)", log) == ["false", "true"]
    assert "Server: true" not in log


@pytest.mark.needs("nomad", "serf")
def test_nomad_serf_and_our_agent_share_a_pool():
    # Nomad takes over 30 s to detect a crash, so this test has a graceful leave instead.
    run(
        """
        cluster: {nodes: 3, profile: wan, kind: {nomad: node-1, serf: node-2}}
        steps: [{after: agree, leave: node-1, id: gone}]
        expect: [{status: {of: node-1, as: [left, failed]}, within: 4m, of: gone}]
        """
    )


@pytest.mark.needs("serf")
def test_serf_ignores_the_users_rpc_address_and_token(monkeypatch):
    monkeypatch.setenv("SERF_RPC_ADDR", "127.0.0.1:1")  # a closed port in each host's namespace
    monkeypatch.setenv("SERF_RPC_AUTH", "other")
    run(cluster_of({"product": "serf", "timeout": "20s"}, 2) + "duration: 1s\nexpect: [converged]")


@pytest.mark.needs("prometheus-alertmanager")
def test_alertmanager_is_recognized_under_a_new_name_after_a_restart():
    result = run(
        """
        cluster: {nodes: 3, program: alertmanager, overrides: {probe_interval: 500ms}}
        steps:
          - {after: converged, kill: node-2}
          - {after: {status: {of: node-2, as: failed}}, restart: node-2, id: back}
        expect: [{converged: , within: 3m, of: back}, agree]
        """
    )
    assert result.detection.count == 2


@pytest.mark.needs("go")
def test_memberlist_example_needs_no_configuration(tmp_path):
    build = ["go", "build", "-buildvcs=false", "-o", tmp_path / "node"]
    subprocess.run(build, cwd=EXAMPLES / "memberlist", check=True)
    shutil.copy(EXAMPLES / "memberlist" / "program.yaml", tmp_path)
    (tmp_path / "test.yaml").write_text(cluster_of("program.yaml", profile="lan") + CRASH)
    result = run_file(tmp_path / "test.yaml", "hosts", allow_commands=True)
    assert result.passed, result.checks
    assert result.detection.count == 2
    assert result.detection.p50_s > 4, "memberlist's shortest suspicion"


def test_heartbeat_example_detects_a_crash_but_marks_peers_failed_after_its_own_pause():
    options = {"program": str(EXAMPLES / "heartbeat" / "program.yaml"), "allow_commands": True}
    assert run_file(find_scenario("kill-one"), "hosts", **options).detection.count == 4
    paused = run_file(find_scenario("short-freeze"), "hosts", **options)
    assert not paused.passed
    assert paused.false_positives >= 3


@pytest.mark.parametrize("backend", ["hosts", "sim"])
def test_how_to_guide_scenario_produces_report(tmp_path, backend):
    page = (EXAMPLES.parent / "docs" / "how-to" / "app.md").read_text(encoding="utf-8")
    text = page.partition("## Check a member list")[2].split("```")[1].removeprefix("yaml\n")
    assert text.count("\n") <= 15
    (tmp_path / "crash.yaml").write_text(text)
    (tmp_path / "node").write_text(f"#!{sys.executable}{PROBER}")
    (tmp_path / "node").chmod(0o755)
    words = f"-m swimnomad run crash.yaml --on {backend} --allow-commands --report out"
    done = subprocess.run([sys.executable, *words.split()], cwd=tmp_path, capture_output=True)
    assert done.returncode == 0, done
    assert b"all 4 peers marked node-3 failed" in done.stdout
    assert (tmp_path / "out" / "report.html").exists()


@pytest.mark.parametrize(
    "members",
    [
        {"url": "http://{address}:8080/", "path": "$.up[*]"},
        {"command": ["printf", "%s\\n", "node-1", "10.77.0.2:7946"]},
    ],
    ids=["url", "command"],
)
def test_member_lists_and_leaders_are_read_from_a_url_or_a_command(members):
    reply = json.dumps({"up": ["node-1", "10.77.0.2"], "boss": "node-2"})
    leader = {"url": "http://{address}:8080/", "path": "boss"}
    program = python(SERVER, reply, members=members, leader=leader)
    result = run(cluster_of(program, 2, raft=True) + "duration: 1s\nexpect: [agree, leader]")
    assert "agreed on node-2" in result.checks[1].measured


def test_arguments_do_not_pass_through_a_shell(tmp_path):
    program = {"command": ["echo", "{name}; touch $HOME/x `id`"], "directory": str(tmp_path)}
    with pytest.raises(OperationError, match=r"    node-1; touch \$HOME/x `id`\n"):
        run(cluster_of(program) + CRASH)


URL = {"url": "http://{address}:8080/"}
CRASHES_LATER = SERVER.replace("print(", "import signal; signal.alarm(4); print(")


@pytest.mark.parametrize(
    ("program", "error"),
    [
        (
            python("import sys; sys.exit('bad \\x1b[2Jflag')"),
            r"exited with status 1\nThe end of its log:\n    bad \\x1b\[2Jflag\nTo start the",
        ),
        (
            python("import signal; print('waiting'); signal.pause()", timeout="3s"),
            r"not ready after 3 s: no reply from memberlist on TCP port 7946.*    waiting$",
        ),
        (
            python(SERVER, "<html>", members=URL),
            r"member list that cannot be parsed: expected JSON, got '<html>'.*    serving <html>$",
        ),
        (
            python(SERVER, '["id-7"]', members=URL, timeout="5s"),
            r"did not list node-2 as alive within 5 s; it lists 'id-7'.*    serving",
        ),
        (
            python(CRASHES_LATER, '["node-1", "node-2"]', members=URL),
            r"was killed by signal 14.*    serving",
        ),
    ],
    ids=["exits", "never ready", "unparsable", "never joins", "crashes later"],
)
def test_broken_program_reports_one_error_with_log_tail(tmp_path, program, error):
    with pytest.raises(OperationError, match=f"(?s)^node-1: .*{error}"):
        run(cluster_of(program, 2) + "duration: 1m\nexpect: [converged]", keep_in=tmp_path)
    assert (tmp_path / "node-1.log").read_text()


def test_excessive_output_is_capped(tmp_path):
    program = {"command": ["yes", "x" * 5000], "timeout": "6s"}
    with pytest.raises(OperationError, match="not ready") as caught:
        run(cluster_of(program, 2) + CRASH, keep_in=tmp_path)
    assert len(str(caught.value)) < 4000
    assert 0 < (tmp_path / "node-1.log").stat().st_size <= LOG_BYTES_MAX


@pytest.mark.parametrize(
    ("program", "error"),
    [
        ({"command": ["no-such-program"]}, "cannot find no-such-program on PATH"),
        ({"product": "consul", "binary": "/no/consul"}, "cannot run /no/consul: no such file"),
        ({"command": [__file__]}, "not an executable file"),
        ({"command": ["true"], "members": {"command": ["no-such"]}}, "cannot find no-such on"),
    ],
)
def test_missing_binary_is_reported_before_run(program, error):
    with pytest.raises(UsageError, match=error):
        run(cluster_of(program) + CRASH)


@pytest.mark.needs("nomad", "strace")
def test_real_nomad_keeps_a_leader_whose_disk_is_frozen():
    # With Consul's timings, a busy machine causes no election either.
    result = run("""
        cluster: {program: nomad, nodes: 3, raft: true, overrides: {raft_multiplier: 5}}
        steps:
          - {after: leader, write: {rate: 5, for: 30s}}
          - {after: 3s, disk: {target: leader, frozen: true, for: 20s}}
        expect: [no-lost-writes]
    """)
    assert "Ran Nomad 1.11.3 (" in result.notes[0]
    assert result.leader_changes == 0
    assert result.write_outage_s >= 19


@pytest.mark.needs("strace")
@pytest.mark.parametrize(("fault", "failed"), [("frozen: true", 0), ("full: true", 1)])
def test_own_leader_with_a_disk_fault_is_replaced_as_in_the_simulator(fault, failed):
    text = f"""
        cluster: {{nodes: 3, raft: true}}
        steps:
          - {{after: leader, write: {{rate: 20, for: 25s}}}}
          - {{after: 2s, disk: {{target: leader, {fault}, for: 20s}}}}
        expect: [no-lost-writes, {{converged: , at: 40s}}]
    """
    for result in (run(text), run_scenario(load_text(text), options=NO_JOURNAL)):
        assert result.leader_changes >= 1
        assert result.failed_members == failed


@pytest.mark.needs("consul")
def test_version_that_differs_from_the_binary_is_refused():
    with pytest.raises(UsageError, match=r"version is 1\.20, but the binary is Consul 1\.7\.3"):
        run(cluster_of("consul", version="1.20") + "duration: 1s")
