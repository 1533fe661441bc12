"""`--safe-to-stop` for a leader, whose followers must reach each other."""

import json
import os
import shlex

import pytest

from swimnomad.clusters.places import addresses
from swimnomad.clusters.state import links, reader
from tests.cli.cli_support import CommandLine
from tests.clusters.fake_apis import SERVERS, consul_cluster, serving

pytestmark = pytest.mark.live
N1, N2, N3 = SERVERS.values()


@pytest.fixture
def gate(capsys, monkeypatch):
    for name in [name for name in os.environ if name.startswith("CONSUL_")]:
        monkeypatch.delenv(name)
    for module in (reader, addresses):
        monkeypatch.setattr(module, "INTERVAL", 0.001)
    swimnomad = CommandLine(capsys, monkeypatch)

    def ask(replies, *flags):
        with serving(replies) as apis:
            words = ("cluster", "status", "--attach", apis.url("n1"), "--safe-to-stop", "n1")
            return swimnomad(*words, *flags)

    return ask


def words(outcome):
    return " ".join(outcome.out.split())


def script(text):
    """Return a link check that runs a shell script with the node, the host and the port."""
    return f"sh -c {shlex.quote(text)} sh {{node}} {{host}} {{port}}"


def test_consul_leader_is_unknown_without_a_link_check_however_long_the_wait(gate):
    outcome = gate(consul_cluster(), "--wait", "24h", "--json")
    answer = outcome.json()
    assert (outcome.status, answer["verdict"], answer["safe"]) == (1, "unknown", False)
    assert "2 healthy voters (n2 and n3) would remain" in answer["reason"]
    assert answer["unchecked"] == ["their API cannot test the connections between their RPC ports"]
    assert "--link-check 'ssh {node} nc -z -w 3 {host} {port}'" in answer["decide"][0]


def test_leader_is_safe_once_the_link_check_has_passed_in_both_directions(gate, tmp_path):
    calls = tmp_path / "calls"
    outcome = gate(consul_cluster(), "--link-check", script(f'echo "$@" >>{calls}'))
    assert outcome.status == 0
    assert words(outcome).endswith("n2 and n3 reach each other's RPC port.")
    assert set(calls.read_text().splitlines()) == {f"n2 {N3} 8300", f"n3 {N2} 8300"}


@pytest.mark.parametrize(
    ("command", "failure"),
    [
        (script('[ "$1" = n2 ]'), "exit status 1"),
        (script('[ "$1" = n2 ] || { echo timed out >&2; exit 1; }'), "timed out"),
        ("no-such-program {node} {host}", "No such file or directory"),
    ],
)
def test_leader_is_unknown_if_a_link_check_fails(gate, command, failure):
    outcome = gate(consul_cluster(), "--link-check", command, "--json")
    answer = outcome.json()
    assert (outcome.status, answer["verdict"]) == (1, "unknown")
    assert answer["unchecked"][-1].startswith("the link check from n3 to n2 failed")
    assert answer["unchecked"][-1].endswith(f": {failure})")


def test_link_check_that_hangs_is_stopped(gate, monkeypatch):
    monkeypatch.setattr(links, "COMMAND_TIME", 0.05)
    outcome = gate(consul_cluster(), "--link-check", script("exec tail -f /dev/null"))
    assert outcome.status == 1
    assert "no result within 0.05 s" in words(outcome)


def test_wait_outlasts_a_failed_link_check(gate, tmp_path):
    fails_once = script(f'! mkdir {tmp_path}/"$1"')
    assert gate(consul_cluster(), "--link-check", fails_once, "--wait", "5m").status == 0


@pytest.mark.parametrize("name", ["-v", "n2;id", "n 2"])
def test_name_that_a_command_could_misread_is_not_passed_to_it(gate, tmp_path, name):
    renamed = json.loads(json.dumps(consul_cluster()).replace('"n2"', json.dumps(name)))
    calls = tmp_path / "calls"
    outcome = gate(renamed, "--link-check", script(f'echo "$1" >>{calls}'))
    assert outcome.status == 1
    assert f"{name!r} is not safe in a command" in words(outcome)
    assert set(calls.read_text().splitlines()) == {"n3"}


@pytest.mark.parametrize("command", ["", "true", "nc -z {host} {port}", "ssh {node} 'nc {host}"])
def test_link_check_that_cannot_test_a_link_is_a_usage_error(gate, command):
    outcome = gate(consul_cluster(), "--link-check", command)
    assert outcome.status == 2
    assert "--link-check" in outcome.err
