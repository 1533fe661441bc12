"""Each program has the same outcome on `sim` as on `hosts`, where Linux runs it."""

import json
import sys
from pathlib import Path
from typing import NamedTuple

import pytest

from swimnomad.scenario.backends.sim.node_logs import NodeLogs
from swimnomad.scenario.files.loader import load_scenario
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_file, run_scenario
from tests.apps.support import HOSTS

PROGRAMS = Path(__file__).parent / "programs"
SHOP = Path(__file__).parents[2] / "examples" / "shop"
SOCKET_CALLS = """\
half_close b'late'
write_after_close EPIPE
write_until_error EPIPE
close_with_unread_data ECONNRESET
shutdown_after_reset ENOTCONN
peer_after_reset ENOTCONN
connect_again ('ECONNREFUSED', None)
unconnected ('EPIPE', 'ENOTCONN')
full_backlog Resource temporarily unavailable
bind_errors ('EADDRINUSE', 'EADDRNOTAVAIL')
bind_in_time_wait EADDRINUSE
shared_port 1
write_before_reading None
user_timeout_on_closed_window ETIMEDOUT
duplicate b'open'
nonblocking_descriptor EAGAIN
udp_to_closed_port ECONNREFUSED
udp_sizes (b'ab', True, 'EMSGSIZE')
ipv6_only ('::1', 'ECONNREFUSED')
lookups (('127.0.0.1', ('127.0.0.1', 80)), 'gaierror')
own_pipe 1
duplicated_pipe 1
timer_at_the_same_instant expired
wrong_types TypeError
wrong_values ValueError
rejected_by_the_kernel 'EINVAL'
blocking_calls_are_complete ([8000000, 8000000], 16000000)
timeout_of_sendall_is_total timed out
udp_shutdown ((b'', None), 'ENOTCONN', 'EPIPE')
empty_reads (b'', 0)
socket_as_descriptor (1, b'x')
interface_address True
end_of_pipe True
epoll_takes_turns (1, True)
interrupt_main ['handled']"""


class Case(NamedTuple):
    script: str
    fault: dict | None
    outcomes: dict[str, list[str]]


CASES = {
    "socket_calls": Case("socket_calls", None, {"client": SOCKET_CALLS.splitlines()}),
    "kill": Case(
        "connections",
        {"kill": "server"},
        {"server": ["True"], "client": ["b'' ECONNRESET", "ECONNREFUSED"]},
    ),
    "one_way": Case(
        "connections",
        {"partition": {"side": "server", "one-way": True}},
        {"server": ["b'request'"], "client": ["timed out"]},
    ),
    "timeouts": Case(
        "connections",
        {"partition": {"side": "server"}},
        {"client": ["ETIMEDOUT True", "ETIMEDOUT"]},
    ),
    "port_after_restart": Case(
        "connections", {"restart": "server"}, {"server": ["listening", "EADDRINUSE", "listening"]}
    ),
    "forgotten": Case("connections", None, {"server": ["b''"]}),
    "locks": Case("processes", {"restart": "server"}, {"server": ["None 1", "None 1"]}),
    "busy_database": Case("processes", None, {"client": ["[(0,), (1,), (2,)]"]}),
    "orderly_exit": Case(
        "processes",
        {"leave": "server"},
        {"server": ["ready", "handler", "thread", "atexit"], "marker": ["flushed at exit"]},
    ),
    "identity": Case(
        "processes", None, {"server": ["server server"], "client": ["client True", "True"]}
    ),
    "ledger": Case(
        "services",
        {"restart": "server"},
        {"client": ["['1']", "['shop', 'server']", "['1']", "['1', '1']"]},
    ),
    "fastapi_threads": Case(
        "services",
        {"leave": "server"},
        {
            "server": ["request", "shutdown hook"],
            "client": ["updates lost: True", "to_thread timed out", "200"],
        },
    ),
    "flask_with_tls": Case("services", None, {"client": ["[1, 1000, 1000000]"]}),
    "redis_lease": Case("services", None, {"client": ["True None", "(b'jobs', b'first') None"]}),
    "httpx_pool": Case("services", None, {"client": ["the pool has leaked"]}),
}


def server_is(status):
    return {"status": {"of": "server", "as": status, "seen-by": "client"}}


def write_scenario(directory, name, pem):
    """Return the scenario of a case, and the directory of its outcomes; see `programs/node.py`."""
    case, outcomes = CASES[name], directory / "outcomes"
    outcomes.mkdir()
    program = {
        "command": [sys.executable, f"{case.script}.py", name, "{data}", str(outcomes)],
        "env": {"NODE": "{name}", "OUTCOMES": str(outcomes), "PEM": pem},
        "directory": str(PROGRAMS),
    }
    log = {"alive": r"(\w+) is up", "failed": r"(\w+) is down", "left": r"(\w+) has left"}
    cluster = {
        "nodes": ["marker", "server", "client"],
        "program": program,
        "programs": {"client": {**program, "members": {"log": log}}},
        "kind": {"client": ["client"]},
    }
    if name == "ledger":
        cluster["nodes"].insert(0, "shop")
        cluster["kind"]["service"] = ["shop", "server"]
        cluster["programs"]["service"] = {
            "command": ["uvicorn", "shop:app", "--host={address}"],
            "env": {"ROLE": "{name}", "LEDGER_URL": "http://server:8000", "DB_PATH": "{data}/db"},
            "directory": str(SHOP),
        }
    steps = [{"after": server_is("alive"), "timeout": "3m", **case.fault}] if case.fault else []
    steps += [{"kill": "marker"}] if case.fault else []
    steps.append({"after": server_is("failed"), "timeout": "3m", "kill": "client"})
    path = directory / f"{name}.yaml"
    path.write_text(json.dumps({"cluster": cluster, "steps": steps, "duration": "1ms"}))
    return path, outcomes


@pytest.mark.live
@pytest.mark.skipif(sys.platform != "linux", reason="the outcomes are those of Linux")
@pytest.mark.parametrize("name", CASES)
@pytest.mark.parametrize("backend", ["sim", HOSTS])
def test_outcome_is_that_of_linux(tmp_path, backend, name, pem):
    path, outcomes = write_scenario(tmp_path, name, pem)
    result = run_file(path, on=backend, allow_commands=True)
    observed = {file.name: file.read_text().splitlines() for file in outcomes.iterdir()}
    assert (result.app_errors, observed) == ((), CASES[name].outcomes)
    assert result.passed, result.checks


@pytest.mark.live
@pytest.mark.long
@pytest.mark.parametrize("name", ["ledger", "flask_with_tls", "redis_lease"])
def test_one_seed_gives_the_same_run_twenty_times(tmp_path, name, pem):
    path, outcomes = write_scenario(tmp_path, name, pem)

    def log_of(seed):
        lines = []
        logs = NodeLogs(lambda node, line: lines.append((node, line)))
        assert run_scenario(
            load_scenario(path), seed, RunOptions(logs=logs, allow_commands=True)
        ).passed
        for file in outcomes.iterdir():
            file.unlink()
        return tuple(lines)

    (log,) = {log_of(1) for _ in range(20)}
    assert log != log_of(2)
