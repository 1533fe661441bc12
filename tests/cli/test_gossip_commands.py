"""The event, query and keyring commands, tested against a fake agent."""

import json

import pytest

from tests.cli.cli_support import CommandLine, Reply, fake_agent

EVENT = "PUT /v1/swimnomad/event"
QUERY = "PUT /v1/swimnomad/query"
KEYS = "GET /v1/agent/keyring/list"
INSTALL = "PUT /v1/agent/keyring/install"
KEY = "cg8StVXbQJ0gPvMd9o7yrg=="


@pytest.fixture
def swimnomad(capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> CommandLine:
    return CommandLine(capsys, monkeypatch)


def as_json(value: object) -> Reply:
    return Reply(200, json.dumps(value).encode(), "application/json")


def test_event_is_sent_with_payload(swimnomad: CommandLine) -> None:
    with fake_agent({EVENT: Reply(200)}) as agent:
        outcome = swimnomad("event", "deploy", "v1", "--coalesce", "--address", agent.address)
        assert (outcome.status, outcome.out) == (0, "Sent event deploy\n")
        (request,) = agent.requests
        assert request.query == [("name", "deploy"), ("coalesce", "1")]
        assert request.body == b"v1"


def test_query_shows_acks_and_replies(swimnomad: CommandLine) -> None:
    replies = {"acks": ["b", "a"], "answers": [{"node": "a", "payload": "MC43"}]}
    words = ("query", "load", "now", "--node", "a", "--tag", "role=^w", "--relay", "1")
    with fake_agent({QUERY: as_json(replies)}) as agent:
        outcome = swimnomad(*words, "--timeout", "2s", "--address", agent.address)
        shown = [line.split() for line in outcome.out.splitlines()]
        assert shown == [
            ["Node", "Acknowledged", "Answer"],
            ["a", "yes", "0.7"],
            ["b", "yes"],
            ["2", "acknowledged,", "1", "answered"],
        ]
        assert agent.requests[0].query == [
            ("name", "load"),
            ("node", "a"),
            ("tag", "role=^w"),
            ("relay", "1"),
            ("timeout", "2s"),
        ]
        assert agent.requests[0].body == b"now"
        assert swimnomad("query", "x", "--json", "--address", agent.address).json() == replies


def test_query_without_replies_is_reported(swimnomad: CommandLine) -> None:
    with fake_agent({QUERY: as_json({"acks": [], "answers": []})}) as agent:
        outcome = swimnomad("query", "load", "--address", agent.address)
    assert outcome.out == "0 acknowledged, 0 answered\n"


@pytest.mark.parametrize("timeout", ["soon", "2m"])
def test_query_timeout_cannot_exceed_the_command_timeout(
    swimnomad: CommandLine, timeout: str
) -> None:
    swimnomad("query", "load", "--timeout", timeout).assert_usage_error("--timeout", timeout)


def test_key_list_shows_member_count_per_key(swimnomad: CommandLine) -> None:
    keys = {"Keys": {KEY: 2}, "Messages": {"b": "truncated"}, "NumNodes": 3}
    with fake_agent({KEYS: as_json(keys)}) as agent:
        outcome = swimnomad("keyring", "list", "--address", agent.address)
        assert [line.split() for line in outcome.out.splitlines()] == [
            ["Key", "Members"],
            [KEY, "2/3"],
            ["b:", "truncated"],
        ]
        assert swimnomad("keyring", "list", "--json", "--address", agent.address).json() == keys


@pytest.mark.parametrize("operation", ["install", "use", "remove"])
def test_key_change_applies_to_all_members(swimnomad: CommandLine, operation: str) -> None:
    answer = as_json({"Keys": {}, "Messages": {}, "NumNodes": 3})
    with fake_agent({f"PUT /v1/agent/keyring/{operation}": answer}) as agent:
        outcome = swimnomad("keyring", operation, KEY, "--address", agent.address)
        assert (outcome.status, outcome.err) == (0, "")
        assert json.loads(agent.requests[0].body) == {"Key": KEY}


@pytest.mark.parametrize(
    ("text", "is_certain"),
    [("3/3 nodes reported failure", True), ("1/3 nodes reported failure", False)],
)
def test_key_change_error_warns_if_possibly_applied(
    swimnomad: CommandLine, text: str, is_certain: bool
) -> None:
    with fake_agent({INSTALL: Reply(500, text.encode(), "text/plain")}) as agent:
        outcome = swimnomad("keyring", "install", KEY, "--address", agent.address)
    assert outcome.status == 1
    outcome.assert_one_line(text)
    assert ("may have been applied" in outcome.err) is not is_certain


@pytest.mark.parametrize("key", ["", "abc", "cg8S"])
def test_invalid_key_is_a_usage_error(swimnomad: CommandLine, key: str) -> None:
    outcome = swimnomad("keyring", "use", key)
    outcome.assert_usage_error("KEY is not a valid gossip key", "16, 24 or 32 bytes")


def test_missing_keyring_is_explained(swimnomad: CommandLine) -> None:
    with fake_agent({KEYS: Reply(500, b"3/3 nodes reported failure", "text/plain")}) as agent:
        outcome = swimnomad("keyring", "list", "--address", agent.address)
    assert (outcome.status, outcome.out) == (1, "")
    outcome.assert_one_line(
        "3/3 nodes reported failure", "is gossip encryption enabled?", "--encrypt"
    )


def test_rtts_are_sorted_nearest_first(swimnomad: CommandLine) -> None:
    times = {"node": "a", "rtt_ms": {"far": 80.5, "near": 0.25}}
    with fake_agent({"GET /v1/swimnomad/rtt": as_json(times)}) as agent:
        outcome = swimnomad("rtt", "a", "--address", agent.address)
        assert [line.split() for line in outcome.out.splitlines()] == [
            ["From", "a", "to", "Round", "trip"],
            ["near", "0.250", "ms"],
            ["far", "80.500", "ms"],
        ]
        assert agent.requests[0].query == [("node", "a")]
        assert swimnomad("rtt", "--json", "--address", agent.address).json() == times
