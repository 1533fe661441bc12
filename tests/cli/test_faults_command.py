"""`swimnomad faults`: behaviour against a live agent, and usage errors."""

import json
from functools import partial
from pathlib import Path

import pytest
import trio

from swimnomad.base.fault_json import fault_to_json
from swimnomad.base.faults import Bandwidth, Burst, LinkFault
from swimnomad.base.latency import Latency
from swimnomad.live.agent.agent import open_agent
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.blocks import GossipConfig, Ports, ServerConfig
from tests.cli.cli_support import (
    CommandLine,
    Outcome,
    Reply,
    fake_agent,
    members_reply,
    recorded_members,
    reply,
)
from tests.live.live_support import fresh_host

FAULTS = "GET /v1/swimnomad/faults"
SET = "PUT /v1/swimnomad/faults/slow"
MEMBERS = "GET /v1/agent/members"


@pytest.fixture
def swimnomad(capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> CommandLine:
    return CommandLine(capsys, monkeypatch)


def config(*, allow_faults: bool) -> AgentConfig:
    return AgentConfig(
        name="s1",
        bind_addr=fresh_host(),
        ports=Ports(0, 0, 0),
        server=ServerConfig(enabled=True),
        gossip=GossipConfig(profile="local", allow_faults=allow_faults),
    )


@pytest.mark.live
async def test_faults_are_set_listed_and_cleared_on_live_agent(swimnomad: CommandLine) -> None:
    with trio.fail_after(60):
        async with open_agent(config(allow_faults=True)) as agent:
            address = f"http://{agent.http}"

            async def faults(*words: str) -> Outcome:
                line = partial(swimnomad, "faults", *words, "--address", address)
                return await trio.to_thread.run_sync(line)

            assert (await faults()).out.startswith(f"No faults on {address};")
            words = ["--loss", "20%", "--delay", "50ms", "--to", "127.0.0.2"]
            done = await faults("set", "slow", *words)
            text = "Set fault slow: loss 20%, delay 50ms, on links to 127.0.0.2\n"
            assert (done.status, done.out, done.err) == (0, text, "")
            await faults("set", "cut", "--block", "--direction", "out", "--to", "s1")
            assert agent.facade.faults.list_faults() == {
                "slow": LinkFault(hosts=("127.0.0.2",), loss=0.2, latency=Latency(a=0.05)),
                "cut": LinkFault(hosts=(agent.config.bind_addr,), direction="out", blocked=True),
            }
            asked, heading, *rows = [line.split() for line in (await faults()).out.splitlines()]
            assert asked == ["Faults", "on", f"{address}:"]
            assert heading == ["Name", "Links", "to", "Direction", "Transport", "Effect"]
            assert rows[0] == ["cut", agent.config.bind_addr, "out", "both", "blocked"]
            assert " ".join(rows[1]) == "slow 127.0.0.2 both both loss 20%, delay 50ms"
            assert list((await faults("--json")).json()) == ["cut", "slow"]
            wrong = await faults("clear", "slwo", "cut")
            wrong.assert_refusal("unknown fault 'slwo'", "'cut', 'slow'", "did you mean 'slow'")
            assert (await faults("clear", "slow")).out == "Cleared 1 fault\n"
            assert list(agent.facade.faults.list_faults()) == ["cut"]
            assert (await faults("clear", "--json")).json() == {"removed": 1}
            assert agent.facade.faults.list_faults() == {}


@pytest.mark.live
async def test_disabled_fault_injection_error_explains_how_to_enable_it(
    swimnomad: CommandLine,
) -> None:
    with trio.fail_after(60):
        async with open_agent(config(allow_faults=False)) as agent:
            for words in ([], ["set", "x", "--block"], ["clear"]):
                line = partial(swimnomad, "faults", *words, "--address", f"http://{agent.http}")
                outcome = await trio.to_thread.run_sync(line)
                assert outcome.status == 1
                outcome.assert_refusal("fault injection is not allowed", "--allow-faults")


def test_group_options_apply_to_the_subcommand(swimnomad: CommandLine) -> None:
    with fake_agent({"DELETE /v1/swimnomad/faults": reply({"removed": 2})}) as agent:
        swimnomad.environment.setenv("NOMAD_ADDR", "http://127.0.77.9:1")
        outcome = swimnomad("faults", "--address", agent.address, "--json", "clear")
        assert outcome.json() == {"removed": 2}
        assert [request.method for request in agent.requests] == ["DELETE"]
        behind = swimnomad("faults", "--address", "http://127.0.77.9:1", "clear", "--address")
        behind.assert_usage_error("--address")
        last = ["clear", "--address", agent.address]
        assert swimnomad("faults", "--address", "http://127.0.77.9:1", *last).status == 0


@pytest.mark.parametrize(
    ("words", "fault"),
    [
        (
            ["--delay", "50ms", "--jitter", "10ms"],
            LinkFault(latency=Latency("uniform", 0.04, 0.06)),
        ),
        (["--loss", "0.5", "--transport", "udp"], LinkFault(loss=0.5, transport="udp")),
        (["--duplicate", "5%", "--reorder", "1%"], LinkFault(duplicate=0.05, reorder=0.01)),
        (["-corrupt", "1%", "-direction=in"], LinkFault(corrupt=0.01, direction="in")),
        (
            ["--block", "--to", "s2.global", "--to", "::1"],
            LinkFault(blocked=True, hosts=(recorded_members()[0]["Addr"], "::1")),
        ),
    ],
)
def test_fault_is_built_from_options(
    swimnomad: CommandLine, words: list[str], fault: LinkFault
) -> None:
    replies = {SET: reply({}), MEMBERS: members_reply(s2="alive")}
    with fake_agent(replies) as agent:
        assert swimnomad("faults", "set", "slow", *words, "--address", agent.address).status == 0
        assert agent.requests[-1].body == fault_to_json(fault)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_fault_is_read_from_a_file(swimnomad: CommandLine, tmp_path: Path, encoding: str) -> None:
    file = tmp_path / "fault.json"
    file.write_bytes(b"")
    words = ["faults", "set", "slow", "--file", str(file), "--address"]
    with fake_agent({SET: reply({})}) as agent:
        swimnomad(*words, agent.address).assert_usage_error(
            str(file), "the input is empty", '{"hosts"'
        )
        file.write_text('{"burst": {"enter": 0.1, "leave": 0.4}}\r\n', encoding=encoding)
        outcome = swimnomad(*words, agent.address)
        assert "loss 20% in bursts of 2.5, on links to all hosts" in outcome.out
        assert json.loads(agent.requests[-1].body)["burst"]["leave"] == 0.4
        swimnomad(*words, agent.address, "--block").assert_usage_error("--file cannot be combined")


@pytest.mark.parametrize(
    ("words", "named"),
    [
        (["set"], ["NAME is missing"]),
        (["set", "x"], ["the fault has no effect", "--loss 20% --delay 50ms --to 127"]),
        (["set", "x", "--loss", "120%"], ["--loss", "'120%'", "at most 100%"]),
        (["set", "x", "--delay", "5"], ["--delay", "'5'", "200ms"]),
        (["set", "x", "--jitter", "5ms"], ["--jitter must not exceed --delay"]),
        (["set", "x", "--loss", "5%", "--transport", "tcp"], ["--loss applies only to UDP"]),
        (["set", "x", "--block", "--direction", "outt"], ["'outt'", "did you mean 'out'?"]),
        (["set", "x", "--los", "5%"], ["--los", "did you mean '--loss'?"]),
        (["set", ".", "--block"], ["got '.'"]),
        (["clear", ""], ["got ''"]),
        (["clear", "ok", "a/b"], ["got 'a/b'"]),
        (["cleer"], ["'cleer'", "did you mean 'clear'?"]),
    ],
)
def test_invalid_usage_is_rejected_before_any_request(
    swimnomad: CommandLine, words: list[str], named: list[str]
) -> None:
    with fake_agent({}) as agent:
        swimnomad.environment.setenv("NOMAD_ADDR", agent.address)
        swimnomad("faults", *words).assert_usage_error(*named)
        assert agent.requests == []


def test_unknown_member_error_lists_the_members(swimnomad: CommandLine) -> None:
    with fake_agent({MEMBERS: members_reply(web1="alive", web2="alive")}) as agent:
        words = ["--block", "--to", "wbe2.global", "--address", agent.address]
        outcome = swimnomad("faults", "set", "slow", *words)
    outcome.assert_usage_error("'wbe2.global'", "web1.global", "did you mean 'web2.global'?")


@pytest.mark.parametrize(
    ("fault", "effect"),
    [
        (LinkFault(), "none"),
        (LinkFault(latency=Latency("normal", 0.08, 0.005)), "delay normal 80ms, 5ms"),
        (LinkFault(latency=Latency("pareto", 0.08, 2)), "delay pareto 80ms, 2"),
        (LinkFault(latency=Latency("trace", values=(1, 2))), "delay from a trace of length 2"),
        (LinkFault(burst=Burst(0.5, 0)), "loss 100% in bursts that never end"),
        (LinkFault(reorder=0.1, mtu=1400), "reorder 10% by up to 50ms, mtu 1400"),
        (LinkFault(bandwidth=Bandwidth(1e6)), "bandwidth 1000000B/s"),
        (LinkFault(hosts=tuple(f"10.0.0.{n}" for n in range(5))), "10.0.0.2 and 2 more"),
    ],
)
def test_every_fault_has_a_description(
    swimnomad: CommandLine, fault: LinkFault, effect: str
) -> None:
    body = b'{"a\\u001b[31m": %s}' % fault_to_json(fault)
    with fake_agent({FAULTS: Reply(200, body, "application/json")}) as agent:
        outcome = swimnomad("faults", "--address", agent.address)
    assert effect in outcome.out
    assert "\x1b" not in outcome.out
