"""Recording and replaying the journals of live agents."""

import base64
from pathlib import Path

import msgspec
import pytest
import trio

from swimnomad.base.names import Address
from swimnomad.errors import UsageError
from swimnomad.journal.packet_trace import JournalTrace, TraceFilter
from swimnomad.journal.recipe import generator
from swimnomad.journal.replay import replay
from swimnomad.live.agent.agent import open_agent
from swimnomad.live.agent.journaling import LiveJournal, fresh_seed
from swimnomad.live.logs.log import AgentLog, Level, LogLine
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.blocks import GossipConfig
from swimnomad.nomad.gossip.core import NomadCore
from swimnomad.protocol.swim.trace_lines import TraceLine
from tests.live.agent.test_agent import alive, config, gossip_address

pytestmark = pytest.mark.live

LIMIT = 30.0


def journaled(name: str, path: Path, join: tuple[str, ...] = ()) -> AgentConfig:
    return config(name, join, gossip=GossipConfig(profile="local", journal=str(path)))


async def test_live_agent_journal_can_be_replayed(tmp_path: Path) -> None:
    path = tmp_path / "s1.jsonl"
    with trio.fail_after(LIMIT):
        async with (
            open_agent(journaled("s1", path)) as first,
            open_agent(config("s2", (gossip_address(first),))) as second,
        ):
            assert sorted(alive(second)) == ["s1.global", "s2.global"]
            await second.facade.leave()
            assert alive(first) == ["s1.global"]
    with path.open() as lines:
        outcome = replay(lines, "s1.global")
    assert outcome.difference is None
    assert outcome.inputs > 10
    assert outcome.effects > 10
    traced: list[TraceLine] = []
    trace = JournalTrace(traced.append, TraceFilter())
    trace.feed(path.read_text().splitlines())
    trace.finish()
    messages = {(one.sender, one.receiver, one.message.serf, one.problem) for one in traced}
    assert ("s2.global", "s1.global", "leave-intent", "") in messages
    assert 0 <= traced[0].time < LIMIT


async def test_sent_messages_are_journaled_before_agent_stops(tmp_path: Path) -> None:
    """Otherwise they would be lost if the agent were killed."""
    path = tmp_path / "s1.jsonl"
    with trio.fail_after(LIMIT):
        async with (
            open_agent(journaled("s1", path)) as first,
            open_agent(config("s2", (gossip_address(first),))),
        ):
            lines = path.read_text().splitlines(keepends=True)
    outcome = replay(lines, "s1.global")
    assert outcome.difference is None
    assert "no end mark" in str(outcome.cut)
    # The reply to the joining agent's push/pull.
    assert any('"effect":"WriteStream"' in line for line in lines)


async def test_replay_diverges_at_modified_journal_line(tmp_path: Path) -> None:
    path = tmp_path / "s1.jsonl"
    with trio.fail_after(LIMIT):
        async with open_agent(journaled("s1", path)):
            pass
    lines = path.read_text().splitlines(keepends=True)
    number, line = next((n, text) for n, text in enumerate(lines, 1) if '"effect"' in text)
    lines[number - 1] = line.replace("Emit", "Omit").replace("SetTimer", "UnsetTimer")
    difference = replay(lines, "s1.global").difference
    assert difference is not None
    assert difference.line == number


async def test_journaling_is_rejected_with_gossip_encryption(tmp_path: Path) -> None:
    wanted = journaled("s1", tmp_path / "s1.jsonl")
    key = base64.b64encode(bytes(32)).decode()
    server = msgspec.structs.replace(wanted.server, encrypt=key)
    with pytest.raises(UsageError, match="combined with gossip encryption"):
        async with open_agent(msgspec.structs.replace(wanted, server=server)):
            pass


async def test_restart_keeps_the_earlier_journals(tmp_path: Path) -> None:
    path, journals = tmp_path / "s1.journal", []
    with trio.fail_after(LIMIT):
        for _ in range(3):
            async with open_agent(journaled("s1", path)):
                pass
            journals.append(path.read_text())
    names = ("s1.journal-1", "s1.journal-2", "s1.journal")
    assert [(tmp_path / name).read_text() for name in names] == journals


async def test_unwritable_journal_is_rejected(tmp_path: Path) -> None:
    path = tmp_path / "missing" / "s1.jsonl"
    with pytest.raises(UsageError, match="cannot be written: no such file or directory"):
        async with open_agent(journaled("s1", path)):
            pass


async def test_full_disk_stops_journal_but_not_agent() -> None:
    told: list[LogLine] = []
    log = AgentLog(Level.INFO)
    log.add_sink(told.append)
    wanted = journaled("s1", Path("/dev/full"))
    core = NomadCore(wanted, generator("seed"), node_id="id")
    journal = LiveJournal(wanted, core, fresh_seed(), Address("127.0.0.1", 4648), log)
    journal.close()
    journal.step(1.0, object(), [])
    assert [line.message for line in told] == ["stopped writing journal"]
