"""Recording running agents, with scripted agents in virtual time."""

from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from contextlib import asynccontextmanager
from pathlib import Path

import pytest
import trio
import trio.testing

from swimnomad.clusters.observing.discovery import SAMPLE_INTERVAL, SILENCE_MAX, Discovery
from swimnomad.clusters.observing.source import AgentEvent, ListedMember, Snapshot, Unavailable
from swimnomad.tools.report.reader import read_record
from swimnomad.tools.report.record import (
    HealthLine,
    LeadsLine,
    LifeLine,
    MeetsLine,
    RecordLine,
    RefutesLine,
    SeesLine,
    SentLine,
    SuspicionLine,
)
from swimnomad.tools.report.recorder import Recorder, describe_recording

SERVERS = ("a", "b", "c")


class World:
    """Agents by host; `pool` is the member list that they all return."""

    def __init__(self, *, reads_log: bool = False) -> None:
        self.agents = {name: ScriptedAgent(self, name) for name in SERVERS}
        self.reads_log = reads_log
        self.leader, self.term = "a:4647", 2

    def members(self) -> tuple[ListedMember, ...]:
        return tuple(
            ListedMember(name, "alive", name, "global", (f"{name}:4647",)) for name in self.agents
        )


class ScriptedAgent:
    """An agent that emits one heartbeat per second, and the given log lines."""

    def __init__(self, world: World, name: str) -> None:
        self.address = f"http://{name}:4646"
        self._world = world
        self._name = name
        self._process = 1000.0
        self._readers: list[trio.MemorySendChannel[AgentEvent | None]] = []
        self.is_up = True
        self.is_frozen = False
        self.sent = 0

    @property
    def reads_log(self) -> bool:
        return self._world.reads_log

    def say(self, word: str, **fields: object) -> None:
        event = AgentEvent(word, trio.current_time(), **fields)  # type: ignore[arg-type]
        for reader in self._readers:
            reader.send_nowait(event)

    def end(self) -> None:
        self.is_up = False
        for reader in self._readers:
            reader.close()
        self._readers.clear()

    def start(self) -> None:
        self.is_up, self._process = True, self._process + 1000.0

    @asynccontextmanager
    async def events(self) -> AsyncIterator[AsyncIterator[AgentEvent | None]]:
        if not self.is_up:
            raise Unavailable("no connection", is_gone=True)
        sender, receiver = trio.open_memory_channel[AgentEvent | None](100)
        self._readers.append(sender)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._live, sender)
            yield receiver
            nursery.cancel_scope.cancel()

    async def _live(self, sender: trio.MemorySendChannel[AgentEvent | None]) -> None:
        while sender in self._readers:
            if not self.is_frozen:
                sender.send_nowait(None)
            await trio.sleep(1.0)

    async def snapshot(self) -> Snapshot:
        leader = {"leader": self._world.leader, "term": self._world.term}
        counters = await self.counters()
        members = self._world.members()
        return Snapshot(self._name, members, counters=counters, started_at=self._process, **leader)

    async def counters(self) -> Mapping[str, int]:
        return {"sent.ping": self.sent, "sent.ping.bytes": 10 * self.sent}

    def at(self, host: str) -> ScriptedAgent:
        return self._world.agents[host]


Script = Callable[[World], Awaitable[None]]


async def record(path: Path, script: Script, world: World | None = None) -> list[RecordLine]:
    """Record while the script runs, and return the lines in time order."""
    world = world or World()
    recorder, notes = Recorder(path), list[str]()
    discovery = Discovery(recorder, notes.append, clock=trio.current_time)
    recorder.start(describe_recording("http://a:4646", 3))
    async with trio.open_nursery() as nursery:
        nursery.start_soon(discovery.run, world.agents["a"])
        await trio.sleep(1.5)
        await script(world)
        nursery.cancel_scope.cancel()
    recorder.stop(discovery.now)
    assert sorted(discovery.followed) == list(SERVERS)
    found = read_record(path)
    assert found.ending is not None
    assert set(found.names.values()) >= set(SERVERS)
    return sorted(found.lines, key=lambda line: line.time)


def of[T: RecordLine](kind: type[T], lines: list[RecordLine]) -> list[T]:
    return [line for line in lines if isinstance(line, kind)]


async def test_suspicion_and_refutation_use_the_run_record_format(tmp_path, autojump_clock) -> None:
    async def script(world: World) -> None:
        a, b = world.agents["a"], world.agents["b"]
        a.say("node-suspected", node="b", incarnation=1, accuser="c")
        await trio.sleep(0.5)
        b.say("self-refuted", node="b", claim="suspect", accuser="c", incarnation=2)
        b.say("health-changed", node="b", score=1)
        left = {"confirmations": 1, "left": 2.25, "outcome": "refuted"}
        a.say("suspicion-ended", node="b", **left)
        a.say("node-recovered", node="b", incarnation=2)
        await trio.sleep(0.1)

    lines = await record(tmp_path / "record.jsonl", script)
    assert {(line.observer, line.subjects) for line in of(MeetsLine, lines)} == {
        (0, (1, 2)),
        (1, (0, 2)),
        (2, (0, 1)),
    }
    (leads,) = of(LeadsLine, lines)
    assert leads == LeadsLine(leads.time, 0, 2, "global")
    suspected, recovered = of(SeesLine, lines)
    assert suspected == SeesLine(suspected.time, 0, 1, "suspect", 1, 2)
    assert recovered == SeesLine(recovered.time, 0, 1, "alive", 2)
    assert recovered.time - suspected.time == pytest.approx(0.5, abs=0.05)
    (ended,), (refuted,), (health,) = (
        of(SuspicionLine, lines),
        of(RefutesLine, lines),
        of(HealthLine, lines),
    )
    assert ended == SuspicionLine(ended.time, 0, 1, 1, 2.25, "refuted")
    assert refuted == RefutesLine(refuted.time, 1, "suspect", 2, 2)
    assert (health.node, health.score) == (1, 1)


async def test_agent_disconnect_is_recorded_and_followed_by_a_reconnect(
    tmp_path, autojump_clock
) -> None:
    async def script(world: World) -> None:
        a, b, c = world.agents.values()
        b.end()
        await trio.sleep(3.0)
        b.start()
        await trio.sleep(3.0)
        a.say("member-left", node="c")
        c.end()
        await trio.sleep(3.0)
        b.is_frozen = True
        await trio.sleep(2 * SILENCE_MAX)
        b.is_frozen = False
        await trio.sleep(2.0)

    lines = await record(tmp_path / "record.jsonl", script)
    lives = [(line.node, line.life) for line in of(LifeLine, lines)]
    assert sorted(lives[:3]) == [(0, "running"), (1, "running"), (2, "running")]
    assert lives[3:] == [
        (1, "killed"),
        (1, "running"),
        (2, "left"),
        (1, "paused"),
        (1, "running"),
    ]
    killed = next(line for line in of(LifeLine, lines) if line.life == "killed")
    assert killed.time == pytest.approx(
        1.5, abs=0.05
    )  # the time of the disconnect, not of its detection


async def test_restart_between_two_polls_is_detected(tmp_path, autojump_clock) -> None:
    async def script(world: World) -> None:
        world.agents["b"].end()
        world.agents["b"].start()
        await trio.sleep(2.0)

    lines = await record(tmp_path / "record.jsonl", script)
    lives = [line.life for line in of(LifeLine, lines) if line.node == 1]
    assert lives == ["running", "killed", "running"]


async def test_traffic_counts_only_bytes_sent_while_recording(tmp_path, autojump_clock) -> None:
    async def script(world: World) -> None:
        for agent in world.agents.values():
            agent.sent += 7
        await trio.sleep(10.0)

    world = World()
    world.agents["a"].sent = 1000  # before recording starts
    lines = await record(tmp_path / "record.jsonl", script, world)
    assert [line.kinds for line in of(SentLine, lines)] == [{"ping": (21, 210)}]


async def test_refutation_implies_alive_for_agents_that_do_not_log_it(
    tmp_path, autojump_clock
) -> None:
    async def script(world: World) -> None:
        world.agents["a"].say("node-suspected", node="b", accuser="a")
        await trio.sleep(0.5)
        world.agents["b"].say("self-refuted", node="b", claim="suspect", accuser="a")
        await trio.sleep(0.5)

    lines = await record(tmp_path / "record.jsonl", script, World(reads_log=True))
    seen = [(line.observer, line.subject, line.seen) for line in of(SeesLine, lines)]
    assert seen == [(0, 1, "suspect")]
    (*_, last) = of(MeetsLine, lines)
    assert (last.observer, last.subjects) == (0, (1,))


async def test_leader_is_polled_if_agents_do_not_report_it(tmp_path, autojump_clock) -> None:
    async def script(world: World) -> None:
        world.leader, world.term = "b:4647", 3
        await trio.sleep(2 * SAMPLE_INTERVAL)

    lines = await record(tmp_path / "record.jsonl", script, World(reads_log=True))
    assert [(line.node, line.term) for line in of(LeadsLine, lines)] == [(0, 2), (1, 3)]


async def views_from_log(tmp_path, script):
    """Return agent a's status changes for b as (seconds since the first change, status)."""
    views = []
    for line in await record(tmp_path / "record.jsonl", script, World(reads_log=True)):
        if isinstance(line, SeesLine) and (line.observer, line.subject) == (0, 1):
            views.append((line.time, line.seen))
        elif views and isinstance(line, MeetsLine) and (line.observer, line.subjects) == (0, (1,)):
            views.append((line.time, "alive"))
    return [(round(time - views[0][0]), seen) for time, seen in views]


async def test_a_long_suspicion_ends_in_failure_without_a_recovery(tmp_path, autojump_clock):
    async def script(world):
        a = world.agents["a"]
        for event, wait in [("node-suspected", 5), ("node-suspected", 175), ("member-failed", 1)]:
            a.say(event, node="b")
            await trio.sleep(wait)
        a.say("node-suspected", node="b")  # from a probe that started before the failure
        await trio.sleep(190)

    assert await views_from_log(tmp_path, script) == [(0, "suspect"), (180, "failed")]


async def test_a_suspicion_after_a_refutation_has_its_own_deadline(tmp_path, autojump_clock):
    async def script(world):
        a, b = world.agents["a"], world.agents["b"]
        a.say("node-suspected", node="b")
        await trio.sleep(2)
        b.say("self-refuted", node="b", claim="suspect", accuser="a")
        await trio.sleep(18)
        a.say("node-suspected", node="b")
        await trio.sleep(190)

    *before, (expired, seen) = await views_from_log(tmp_path, script)
    assert before == [(0, "suspect"), (2, "alive"), (20, "suspect")]
    assert seen == "alive"
    assert 200 <= expired <= 205


async def test_a_paused_observer_keeps_its_suspicions(tmp_path, autojump_clock):
    async def script(world):
        a = world.agents["a"]
        a.say("node-suspected", node="b")
        a.is_frozen = True
        await trio.sleep(190)
        a.is_frozen = False
        await trio.sleep(3)
        a.say("member-failed", node="b")
        await trio.sleep(1)

    assert await views_from_log(tmp_path, script) == [(0, "suspect"), (193, "failed")]
