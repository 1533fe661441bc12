"""Commands that contact an agent, tested against recorded responses of real Nomad agents."""

import base64
import contextlib
import os
import socket
import subprocess
import sys

import pytest

from tests.cli.cli_support import (
    RECORDED,
    CommandLine,
    Outcome,
    Reply,
    fake_agent,
    members_reply,
    recorded,
    recorded_members,
    reply,
)

MEMBERS = "GET /v1/agent/members"
LEADER = "GET /v1/status/leader"
JOIN = "PUT /v1/agent/join"
FORCE_LEAVE = "PUT /v1/agent/force-leave"
SELF = "GET /v1/agent/self"
HEALTH = "GET /v1/agent/health"
SERVERS = "GET /v1/agent/servers"
SET_SERVERS = "PUT /v1/agent/servers"
LEAVE = "PUT /v1/swimnomad/leave"


@pytest.fixture
def swimnomad(capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> CommandLine:
    return CommandLine(capsys, monkeypatch)


def lines(text: str) -> list[list[str]]:
    return [line.split() for line in text.splitlines()]


def test_members_table_is_sorted_by_region_datacenter_and_name(swimnomad: CommandLine) -> None:
    with fake_agent({MEMBERS: recorded("members")}) as agent:
        outcome = swimnomad("members", "--address", agent.address)
    assert (outcome.status, outcome.err) == (0, "")
    heading, *rows = lines(outcome.out)
    assert heading[:4] == ["Name", "Address", "Port", "Status"]
    assert [row[0] for row in rows] == sorted(member["Name"] for member in recorded_members())
    assert rows[0][:-1] == [
        "s1.global",
        "127.0.61.1",
        "4648",
        "alive",
        "2",
        "1.0.4",
        "dc1",
        "global",
    ]


@pytest.mark.parametrize("words", [("members",), ("server", "members")], ids=" ".join)
def test_members_show_the_leader_of_each_region(
    swimnomad: CommandLine, words: tuple[str, ...]
) -> None:
    def member(name: str, address: str, status: str = "alive") -> dict[str, object]:
        tags = {"region": name.partition(".")[2], "port": "4647"}
        return {
            **recorded_members()[0],
            "Name": name,
            "Addr": address,
            "Status": status,
            "Tags": tags,
        }

    expected = [
        (member("old.a", "fd00::1", "left"), "false"),
        (member("s1.a", "fd00::1"), "true"),
        (member("s2.a", "fd00::2"), "false"),
        (member("s1.b", "127.0.0.3"), "false"),
        (member("s1.c", "127.0.0.4"), "unknown"),
    ]
    listed = {**RECORDED["members"]["body"], "Members": [one for one, _ in expected]}
    leaders = [reply("[fd00::1]:4647"), reply(""), Reply(500, b"No path to region")]
    with fake_agent({MEMBERS: reply(listed), LEADER: leaders}) as agent:
        outcome = swimnomad(*words, "--address", agent.address, "--region", "b")
    assert (outcome.status, outcome.err) == (0, "")
    assert [row[-1] for row in lines(outcome.out)] == ["Leader", *(cell for _, cell in expected)]
    asked = [request.query for request in agent.requests[1:]]
    assert asked == [[("region", region), ("stale", "")] for region in "abc"]


def test_control_characters_in_member_names_are_escaped(swimnomad: CommandLine) -> None:
    body = recorded("members").body.replace(b'"s1.global"', b'"\\u001b[2Js1"')
    with fake_agent({MEMBERS: Reply(200, body)}) as agent:
        outcome = swimnomad("members", "--address", agent.address)
    assert "\x1b" not in outcome.out
    assert "\\x1b[2J" in outcome.out


def test_members_json_is_the_raw_response(swimnomad: CommandLine) -> None:
    with fake_agent({MEMBERS: recorded("members")}) as agent:
        outcome = swimnomad("members", "--address", agent.address, "--json")
    assert outcome.status == 0
    assert outcome.json() == RECORDED["members"]["body"]


def test_long_rows_are_not_wrapped_or_truncated_when_piped(swimnomad: CommandLine) -> None:
    with fake_agent({MEMBERS: members_reply(**{"n" * 300: "alive"})}) as agent:
        outcome = swimnomad("members", "--address", agent.address)
    assert "n" * 300 + ".global" in outcome.out
    assert len(outcome.out.splitlines()) == 2


@pytest.mark.slow
def test_long_rows_are_not_wrapped_in_a_narrow_terminal() -> None:
    terminal, its_end = os.openpty()
    environment = {**os.environ, "COLUMNS": "30", "NO_COLOR": "1", "TERM": "xterm"}
    with fake_agent({MEMBERS: recorded("members"), SELF: recorded("self")}) as agent:
        for command in ("members", "info"):
            subprocess.run(
                [sys.executable, "-m", "swimnomad", command, "--address", agent.address],
                check=True,
                stdout=its_end,
                env=environment,
            )
    os.close(its_end)
    shown = b""
    with contextlib.suppress(OSError):  # Linux reports a closed pseudo-terminal this way.
        while data := os.read(terminal, 65_536):
            shown += data
    os.close(terminal)
    assert b"s1.global  127.0.61.1  4648  alive   2         1.0.4  dc1         global" in shown
    voters = RECORDED["self"]["body"]["stats"]["raft"]["latest_configuration"]
    assert f"  latest_configuration = {voters}\r\n".encode() in shown


def test_addresses_are_not_rendered_as_emoji(swimnomad: CommandLine) -> None:
    stats = {"nomad": {"leader_addr": "[fd00:a:b::1]:4647"}}
    with fake_agent({SELF: reply({"stats": stats})}) as agent:
        outcome = swimnomad("info", "--address", agent.address)
    assert outcome.out == "nomad\n  leader_addr = [fd00:a:b::1]:4647\n"


def test_markup_in_a_name_is_printed_literally(swimnomad: CommandLine) -> None:
    with fake_agent({MEMBERS: members_reply(**{"[red]x[/red]": "alive"})}) as agent:
        outcome = swimnomad("members", "--address", agent.address)
    assert "[red]x[/red].global" in outcome.out


def test_statuses_are_coloured_unless_no_color_is_set(swimnomad: CommandLine) -> None:
    with fake_agent({MEMBERS: members_reply(s1="alive", s9="failed")}) as agent:
        swimnomad.environment.setenv("FORCE_COLOR", "1")
        swimnomad.environment.setenv("TERM", "xterm")
        plain = swimnomad("members", "--address", agent.address)
        swimnomad.environment.delenv("NO_COLOR")
        coloured = swimnomad("members", "--address", agent.address)
        as_json = swimnomad("members", "--json", "--address", agent.address)
    assert "\x1b[32malive" in coloured.out
    assert "\x1b[1;31mfailed" in coloured.out
    assert "\x1b[3" not in plain.out
    assert "\x1b" not in as_json.out


def test_address_token_and_region_come_from_the_environment(swimnomad: CommandLine) -> None:
    with fake_agent({MEMBERS: recorded("members")}) as agent:
        swimnomad.environment.setenv("NOMAD_ADDR", agent.address)
        swimnomad.environment.setenv("NOMAD_TOKEN", "698faf48-793e-39d3-747f-394f0bde264e")
        swimnomad.environment.setenv("NOMAD_REGION", "eu")
        assert swimnomad("members").status == 0
        request = agent.requests[0]
    assert request.headers["X-Nomad-Token"] == "698faf48-793e-39d3-747f-394f0bde264e"
    assert request.query == [("region", "eu")]


def test_whitespace_around_a_token_is_stripped(swimnomad: CommandLine) -> None:
    with fake_agent({MEMBERS: recorded("members")}) as agent:
        outcome = swimnomad("members", "--token", " 698faf48 ", "--address", agent.address)
        assert (outcome.status, outcome.err) == (0, "")
        assert agent.requests[0].headers["X-Nomad-Token"] == "698faf48"


def test_flags_override_environment_and_accept_single_dash(
    swimnomad: CommandLine,
) -> None:
    with fake_agent({MEMBERS: recorded("members")}) as agent:
        swimnomad.environment.setenv("NOMAD_ADDR", "http://127.0.77.2:1")
        swimnomad.environment.setenv("NOMAD_REGION", "eu")
        outcome = swimnomad("members", f"-address={agent.address}", "-region", "us", "-json")
        assert outcome.status == 0
        assert agent.requests[0].query == [("region", "us")]


def test_no_token_header_is_sent_without_a_token(swimnomad: CommandLine) -> None:
    with fake_agent({MEMBERS: recorded("members")}) as agent:
        swimnomad("members", "--address", agent.address)
        assert "X-Nomad-Token" not in agent.requests[0].headers


def test_rejected_request_prints_the_agents_error(swimnomad: CommandLine) -> None:
    with fake_agent({MEMBERS: recorded("members-denied")}) as agent:
        outcome = swimnomad("members", "--address", agent.address)
    assert (outcome.status, outcome.out) == (1, "")
    outcome.assert_one_line(agent.address, "/v1/agent/members", "403", "Permission denied")


def test_unreachable_agent_error_suggests_the_address_flag(
    swimnomad: CommandLine,
) -> None:
    with socket.create_server(("127.0.77.3", 0)) as taken:
        address = f"http://127.0.77.3:{taken.getsockname()[1]}"
    for words in (["members"], ["info"], ["health"], ["servers"]):
        outcome = swimnomad(*words, "--address", address)
        assert (outcome.status, outcome.out) == (1, "")
        outcome.assert_one_line(address, "cannot connect", "--address", "NOMAD_ADDR")
        assert "outcome unknown" not in outcome.err  # A read has no side effects.
    for words in (["join", "127.0.0.2"], ["leave"], ["servers", "--set", "127.0.0.2"]):
        outcome = swimnomad(*words, "--address", address)
        assert outcome.status == 1
        outcome.assert_refusal(address, "cannot connect")


def test_broken_connection_after_the_request_is_indeterminate(
    swimnomad: CommandLine,
) -> None:
    import threading

    with socket.create_server(("127.0.77.4", 0)) as server:

        def read_and_hang_up() -> None:
            peer, _ = server.accept()
            with peer:
                peer.recv(65_536)

        thread = threading.Thread(target=read_and_hang_up)
        thread.start()
        address = f"http://127.0.77.4:{server.getsockname()[1]}"
        outcome = swimnomad("leave", "--address", address)
        thread.join()
    assert outcome.status == 1
    outcome.assert_one_line(address, "connection lost", "outcome unknown")


@pytest.mark.parametrize("words", [["members"], ["members", "--json"], ["info"], ["health"]])
def test_response_from_non_agent_server_is_rejected(
    swimnomad: CommandLine, words: list[str]
) -> None:
    page = Reply(200, b"<html>hello</html>", "text/html")
    with fake_agent({MEMBERS: page, SELF: page, HEALTH: page}) as agent:
        outcome = swimnomad(*words, "--address", agent.address)
    assert (outcome.status, outcome.out) == (1, "")
    outcome.assert_one_line(agent.address, "unexpected response")


def test_unexpected_json_shape_is_reported(swimnomad: CommandLine) -> None:
    with fake_agent({MEMBERS: reply({"Members": [{"Name": 1}]})}) as agent:
        outcome = swimnomad("members", "--address", agent.address)
    assert outcome.status == 1
    outcome.assert_one_line("str", "$.Members[0].Name")


def test_missing_and_extra_response_fields_are_tolerated(swimnomad: CommandLine) -> None:
    member = {"Name": "s1.global", "Status": "alive", "Tags": None, "Mood": "good"}
    with fake_agent({MEMBERS: reply({"Members": [member]})}) as agent:
        outcome = swimnomad("members", "--address", agent.address)
    assert (outcome.status, outcome.err) == (0, "")
    assert outcome.out.splitlines()[1].split() == ["s1.global", "0", "alive", "0", "false"]


def test_join_sends_all_addresses_and_reports_success_count(swimnomad: CommandLine) -> None:
    with fake_agent({JOIN: recorded("join")}) as agent:
        outcome = swimnomad("join", "127.0.61.2", "127.0.61.3:4648", "--address", agent.address)
        [request] = agent.requests
    assert (outcome.status, outcome.out, outcome.err) == (0, "Joined: 2 contacts answered\n", "")
    assert request.query == [("address", "127.0.61.2"), ("address", "127.0.61.3:4648")]


def test_partial_join_is_reported(swimnomad: CommandLine) -> None:
    with fake_agent({JOIN: recorded("join-one")}) as agent:
        outcome = swimnomad("join", "127.0.61.2", "127.0.61.99", "--address", agent.address)
    assert outcome.status == 0
    assert outcome.out == "Joined: 1 contact answered; 1 of the 2 addresses did not\n"


def test_rejected_join_is_a_definite_failure(swimnomad: CommandLine) -> None:
    with fake_agent({JOIN: recorded("join-refused")}) as agent:
        outcome = swimnomad("join", "127.0.61.99", "--address", agent.address)
    assert (outcome.status, outcome.out) == (1, "")
    outcome.assert_refusal("dial tcp 127.0.61.99:4648", "refused")


def test_interrupted_join_is_indeterminate(swimnomad: CommandLine) -> None:
    error = (
        "2 errors occurred:\n\t* Failed to join 127.0.61.98: dial tcp 127.0.61.98:4648: connect:"
        " connection refused\n\t* Failed to join 127.0.2.1: Remote state is encrypted and"
        " encryption is not configured\n\n"
    )
    with fake_agent({JOIN: reply({"error": error, "num_joined": 0})}) as agent:
        outcome = swimnomad("join", "127.0.61.98", "127.0.2.1", "--address", agent.address)
    assert outcome.status == 1
    outcome.assert_one_line("refused; Failed to join 127.0.2.1: Remote", "outcome unknown")


def test_failed_join_prints_json_response_and_exits_nonzero(swimnomad: CommandLine) -> None:
    with fake_agent({JOIN: recorded("join-refused")}) as agent:
        outcome = swimnomad("join", "127.0.61.99", "--json", "--address", agent.address)
    assert outcome.status == 1
    assert outcome.json() == RECORDED["join-refused"]["body"]


def test_join_via_client_agent_prints_agent_error(
    swimnomad: CommandLine,
) -> None:
    with fake_agent({JOIN: recorded("join-wrong-role")}) as agent:
        outcome = swimnomad("join", "127.0.61.1", "--address", agent.address)
    assert outcome.status == 1
    outcome.assert_refusal("501 Invalid method")


def test_non_agent_error_page_is_not_echoed(swimnomad: CommandLine) -> None:
    page = Reply(404, b"<!DOCTYPE html>\n<h1>Not here</h1>", "text/html; charset=utf-8")
    with fake_agent({MEMBERS: page}) as agent:
        outcome = swimnomad("members", "--address", agent.address)
    outcome.assert_refusal("returned 404 Not Found (HTML response)")
    assert "<" not in outcome.err


def test_force_leave_checks_the_status_before_and_after(swimnomad: CommandLine) -> None:
    before, after = members_reply(s1="alive", s9="failed"), members_reply(s1="alive", s9="left")
    with fake_agent({MEMBERS: [before, after], FORCE_LEAVE: recorded("force-leave")}) as agent:
        outcome = swimnomad("force-leave", "s9.global", "--address", agent.address)
        asked = [(request.method, request.path, request.query) for request in agent.requests]
    assert (outcome.status, outcome.out) == (0, "s9.global was failed and is now left\n")
    assert asked[1] == ("PUT", "/v1/agent/force-leave", [("node", "s9.global")])


def test_force_leave_json_includes_old_and_new_status(swimnomad: CommandLine) -> None:
    before, after = members_reply(s9="failed"), members_reply(s9="left")
    with fake_agent({MEMBERS: [before, after], FORCE_LEAVE: recorded("force-leave")}) as agent:
        outcome = swimnomad("force-leave", "s9.global", "--json", "--address", agent.address)
    assert outcome.status == 0
    assert outcome.json() == {"node": "s9.global", "before": "failed", "after": "left"}


def test_force_leave_with_unknown_name_lists_members(
    swimnomad: CommandLine,
) -> None:
    with fake_agent({MEMBERS: members_reply(s1="alive", s9="failed")}) as agent:
        outcome = swimnomad("force-leave", "s9", "--address", agent.address)
        assert [request.method for request in agent.requests] == ["GET"]
    assert outcome.status == 1
    outcome.assert_refusal("'s9'", "s1.global, s9.global; did you mean 's9.global'?")


def test_force_leave_of_a_live_member_fails(swimnomad: CommandLine) -> None:
    before, after = members_reply(s1="alive", s2="alive"), members_reply(s1="alive", s2="leaving")
    with fake_agent({MEMBERS: [before, after], FORCE_LEAVE: recorded("force-leave")}) as agent:
        outcome = swimnomad("force-leave", "s2.global", "--address", agent.address)
    assert (outcome.status, outcome.out) == (1, "")
    outcome.assert_one_line(
        "s2.global was alive and is now leaving",
        "try again once it is marked failed",
        "outcome unknown",
    )


def test_prune_expects_the_member_to_be_removed(
    swimnomad: CommandLine,
) -> None:
    before, gone, left = (
        members_reply(s1="alive", s9="failed"),
        members_reply(s1="alive"),
        members_reply(s1="alive", s9="left"),
    )
    words = ("force-leave", "--prune", "s9.global", "--address")
    with fake_agent({MEMBERS: [before, gone], FORCE_LEAVE: recorded("force-leave")}) as agent:
        outcome = swimnomad(*words, agent.address)
        assert agent.requests[1].query == [("node", "s9.global"), ("prune", "1")]
    assert (outcome.status, outcome.out) == (0, "s9.global was failed and is now forgotten\n")
    with fake_agent({MEMBERS: [before, left], FORCE_LEAVE: recorded("force-leave")}) as agent:
        outcome = swimnomad(*words, agent.address)
    assert outcome.status == 1
    outcome.assert_one_line("s9.global is left, but the agent did not prune it")


def test_denied_force_leave_is_a_definite_failure(swimnomad: CommandLine) -> None:
    replies = {MEMBERS: members_reply(s9="failed"), FORCE_LEAVE: recorded("force-leave-denied")}
    with fake_agent(replies) as agent:
        outcome = swimnomad("force-leave", "s9.global", "--address", agent.address)
    assert outcome.status == 1
    outcome.assert_refusal("403 Permission denied")


def test_force_leave_timeout_is_indeterminate(swimnomad: CommandLine) -> None:
    late = Reply(500, b"timed out broadcasting node removal", "text/plain; charset=utf-8")
    with fake_agent({MEMBERS: members_reply(s9="failed"), FORCE_LEAVE: late}) as agent:
        outcome = swimnomad("force-leave", "s9.global", "--address", agent.address)
    assert outcome.status == 1
    outcome.assert_one_line("timed out broadcasting node removal", "outcome unknown")


def test_leave_sends_the_leave_request(swimnomad: CommandLine) -> None:
    with fake_agent({LEAVE: reply({"heard": True})}) as agent:
        outcome = swimnomad("leave", "--address", agent.address)
        as_json = swimnomad("leave", "--json", "--address", agent.address)
    assert outcome.status == 0
    assert agent.address in outcome.out
    assert as_json.json() == {"heard": True}


def test_unanswered_leave_is_indeterminate(swimnomad: CommandLine) -> None:
    with fake_agent({LEAVE: reply({"heard": False})}) as agent:
        outcome = swimnomad("leave", "--address", agent.address)
    assert (outcome.status, outcome.out) == (1, "")
    outcome.assert_one_line("has left", "outcome unknown")


def test_leave_is_unsupported_on_real_nomad(swimnomad: CommandLine) -> None:
    with fake_agent({}) as agent:
        outcome = swimnomad("leave", "--address", agent.address)
    assert outcome.status == 1
    outcome.assert_refusal("404")


def test_info_prints_stats_by_section(swimnomad: CommandLine) -> None:
    with fake_agent({SELF: recorded("self")}) as agent:
        outcome = swimnomad("info", "--address", agent.address)
        as_json = swimnomad("info", "--json", "--address", agent.address)
    stats: dict[str, dict[str, str]] = RECORDED["self"]["body"]["stats"]
    expected = []
    for block in sorted(stats):
        expected += [block, *(f"  {key} = {stats[block][key]}" for key in sorted(stats[block]))]
    assert outcome.out.splitlines() == expected
    assert as_json.json() == RECORDED["self"]["body"]


def test_healthy_agent_exits_with_0(swimnomad: CommandLine) -> None:
    with fake_agent({HEALTH: recorded("health")}) as agent:
        outcome = swimnomad("health", "--address", agent.address)
        as_json = swimnomad("health", "--json", "--address", agent.address)
    assert outcome.status == 0
    assert lines(outcome.out)[1:] == [["client", "healthy", "ok"], ["server", "healthy", "ok"]]
    assert (as_json.status, as_json.json()) == (0, RECORDED["health"]["body"])


def test_unhealthy_agent_prints_reason_and_exits_with_1(swimnomad: CommandLine) -> None:
    with fake_agent({HEALTH: recorded("health-sick")}) as agent:
        outcome = swimnomad("health", "--address", agent.address)
        as_json = swimnomad("health", "--json", "--address", agent.address)
    assert outcome.status == as_json.status == 1
    assert lines(outcome.out)[1] == ["server", "unhealthy", "No", "cluster", "leader"]
    outcome.assert_one_line(agent.address, "server: No cluster leader")
    assert as_json.json() == {"server": {"ok": False, "message": "No cluster leader"}}


def test_servers_command_lists_client_agents_servers(swimnomad: CommandLine) -> None:
    with fake_agent({SERVERS: recorded("servers")}) as agent:
        outcome = swimnomad("servers", "--address", agent.address)
        as_json = swimnomad("servers", "--json", "--address", agent.address)
    assert outcome.out.split() == as_json.json() == RECORDED["servers"]["body"]


def test_servers_command_fails_on_server_agent(swimnomad: CommandLine) -> None:
    replies = {
        SERVERS: recorded("servers-wrong-role"),
        SET_SERVERS: recorded("servers-set-wrong-role"),
    }
    with fake_agent(replies) as agent:
        outcome = swimnomad("servers", "--address", agent.address)
        setting = swimnomad("servers", "--set", "127.0.61.1", "--address", agent.address)
    assert outcome.status == setting.status == 1
    outcome.assert_one_line("501 Invalid method: this agent is not running in the required mode")
    setting.assert_refusal("501 Invalid method")


def test_setting_servers_prints_the_new_list(swimnomad: CommandLine) -> None:
    replies = {SERVERS: reply(["127.0.61.1:4647"]), SET_SERVERS: recorded("servers-set")}
    with fake_agent(replies) as agent:
        words = ("servers", "--set", "127.0.61.1:4647", "127.0.61.99", "--address", agent.address)
        outcome = swimnomad(*words)
        assert agent.requests[0].query == [
            ("address", "127.0.61.1:4647"),
            ("address", "127.0.61.99"),
        ]
    assert (outcome.status, outcome.out) == (0, "127.0.61.1:4647\n")


def test_unreachable_servers_print_the_agents_error(swimnomad: CommandLine) -> None:
    with fake_agent({SET_SERVERS: recorded("servers-set-refused")}) as agent:
        outcome = swimnomad("servers", "--set", ":4647", "--address", agent.address)
    assert outcome.status == 1
    outcome.assert_refusal("Server at address :4647 failed ping")


MONITOR = "GET /v1/agent/monitor"


def test_monitor_prints_log_as_text(swimnomad: CommandLine) -> None:
    frames = b'{}{"Data":"b25lCg==","FileEvent":"log"}{}'
    with fake_agent({MONITOR: Reply(200, frames, "application/json")}) as agent:
        outcome = swimnomad("monitor", "--address", agent.address)
    assert outcome == Outcome(0, "one\n", "")


def test_empty_log_stream_is_reported_as_denied(swimnomad: CommandLine) -> None:
    """Servers respond to an unknown token with an empty stream."""
    with fake_agent({MONITOR: Reply(200, b"", "application/json")}) as agent:
        outcome = swimnomad("monitor", "--address", agent.address)
    assert (outcome.status, outcome.out) == (1, "")
    outcome.assert_one_line(agent.address, "empty log stream", "token")


def test_monitor_finds_a_node_by_id_prefix(swimnomad: CommandLine) -> None:
    replies = {"GET /v1/nodes": recorded("nodes-prefix"), MONITOR: Reply(200, b"{}")}
    with fake_agent(replies) as agent:
        words = ("monitor", "--address", agent.address, "--node-id")
        node_id = "b651d636-4792-1f6f-1677-a8e708a22567"
        assert [swimnomad(*words, given).status for given in ("b651", node_id)] == [0, 0]
        asked = [(request.path, dict(request.query).get("node_id")) for request in agent.requests]
    assert asked == [
        ("/v1/nodes", None),
        ("/v1/agent/monitor", node_id),
        ("/v1/agent/monitor", node_id),
    ]


def test_generated_keys_are_32_random_bytes_in_base64(swimnomad: CommandLine) -> None:
    """client-10"""
    first, second = swimnomad("keygen"), swimnomad("keygen", "--json")
    assert first.status == second.status == 0
    keys = {first.out.strip(), second.json()["Key"]}
    assert [len(base64.b64decode(key, validate=True)) for key in keys] == [32, 32]
