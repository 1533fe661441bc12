"""The member's interface, on real sockets and in the simulator, on asyncio and on trio.

Each test runs one function per member. Later members join the first, which stays until they end.
"""

import hashlib
from contextlib import asynccontextmanager

import anyio
import pytest

import swimnomad
from swimnomad import BroadcastEvent, EventsLost, MembershipEvent, QueryEvent
from swimnomad.errors import OperationError, UsageError

DEADLINE = 60.0
SETTINGS = {"gossip_interval": 0.02, "leave_propagate_delay": 0.05, "query_timeout_mult": 1000}
KEY, NEW_KEY = "A" * 22 + "==", "B" * 21 + "A=="


class Pool:
    def __init__(self, backend, library):
        self.backend, self.loop = backend, library

    def run(self, *scripts):
        seeds, finished = [], []
        by_name = dict(zip("ab", scripts, strict=False))

        async def main(own, *, task_status=anyio.TASK_STATUS_IGNORED):
            @asynccontextmanager
            async def join(name=own, **options):
                pending = swimnomad.join(
                    list(seeds), name=name, bind="127.0.0.1:0", settings=SETTINGS, **options
                )
                async with pending as member:
                    if not seeds:
                        seeds.append(member.address)
                        task_status.started()
                    yield member

            with anyio.fail_after(DEADLINE):
                await by_name[own](join)
            finished.append(own)

        async def on_sockets():
            async with anyio.create_task_group() as tasks:
                await tasks.start(main, "a")
                if "b" in by_name:
                    await main("b")

        if self.backend == "sockets":
            anyio.run(on_sockets, backend=self.loop)
        else:
            with swimnomad.Simulation(list(by_name), app=main, app_loop=self.loop) as sim:
                sim.run(until=lambda: "running" not in sim.nodes.values())
        assert sorted(finished) == list(by_name)


@pytest.fixture(params=["asyncio", "trio"])
def library(request):
    return request.param


@pytest.fixture(params=[pytest.param("sockets", marks=pytest.mark.live), "sim"])
def pool(request, library, steady_threads):
    return Pool(request.param, library)


async def until(member, kind, name="b"):
    """Return the events up to a membership change, and answer every query."""
    seen = []
    async for event in member.events():
        seen.append(event)
        if isinstance(event, QueryEvent):
            assert await member.reply(event, event.payload * 2)
            assert not await member.reply(event, b"again")
        if isinstance(event, MembershipEvent) and (event.kind, event.member.name) == (kind, name):
            return seen
    raise AssertionError(f"no {kind} event for {name}")


async def serve(join):
    async with join() as member:
        await until(member, "leave")


def test_broadcast_query_tags_and_leave(pool):
    async def first(join):
        async with join(tags={"role": "db"}) as member:
            seen = await until(member, "leave")
            assert [one.status for one in member.members(status=None)] == ["alive", "left"]
        assert [e.payload for e in seen if isinstance(e, BroadcastEvent)] == [b"user:42"]
        changes = [(e.kind, e.member.tags["role"]) for e in seen if isinstance(e, MembershipEvent)]
        assert changes == [("join", "db"), ("join", "cache"), ("update", "idle"), ("leave", "idle")]

    async def second(join):
        async with join(tags={"role": "cache"}) as member:
            assert [one.name for one in member.members(tags={"role": "db"})] == ["a"]
            await member.broadcast("invalidate", b"user:42")
            result = await member.query("twice", b"7", tags={"role": "db"}, replies=1)
            assert (result.replies, result.acks) == ({"a": b"77"}, {"a"})
            await member.set_tags({"role": "idle"})
            assert (member.name, member.tags) == ("b", {"role": "idle"})
            await member.leave()
            own = [event async for event in member.events()]
            assert [e.payload for e in own if isinstance(e, BroadcastEvent)] == [b"user:42"]
            with pytest.raises(OperationError, match="has left"):
                await member.broadcast("late")

    pool.run(first, second)


def test_tag_filters_match_exactly(pool):
    odd = "a.b (ü) [x]\\"

    async def alone(join):
        async with join(tags={"role": odd}) as member:
            await until(member, "join", "a")
            assert (await member.query("q", tags={"role": odd}, timeout=0.01)).acks == {"a"}
            assert (await member.query("q", tags={"role": "a.b"}, timeout=0.01)).acks == set()
            assert not await member.reply(await anext(member.events()))  # It has timed out.

    pool.run(alone)


def test_limits_raise_errors_and_do_not_stop_the_member(pool):
    async def alone(join):
        async with join(event_buffer=10) as member:
            for error, text, call in [
                (OperationError, "512", lambda: member.broadcast("e", bytes(600))),
                (OperationError, "1024", lambda: member.query("q", bytes(2000))),
                (OperationError, "512", lambda: member.set_tags({"a": "x" * 600})),
                (UsageError, "payload: expected `bytes`", lambda: member.broadcast("e", "text")),
                (UsageError, "not encrypted", member.list_keys),
            ]:
                with pytest.raises(error, match=text):
                    await call()
            await member.force_leave("unknown")
            for number in range(100):
                await member.broadcast("tick", b"%d" % number)
        lost, *kept = [event async for event in member.events()]
        assert lost == EventsLost(91)  # This includes its own join.
        assert [int(event.payload) for event in kept] == list(range(90, 100))

    pool.run(alone)


def test_cancelled_reader_loses_no_event(pool):
    async def alone(join):
        async with join() as member:
            await until(member, "join", "a")
            events = member.events()
            with anyio.move_on_after(0.01):
                await anext(events)
            await member.broadcast("e")
            assert (await anext(events)).name == "e"

    pool.run(alone)


@pytest.mark.parametrize(
    ("options", "complaint"),
    [
        ({"name": "a"}, "'a' is used by the member at"),
        ({"keys": [KEY], "timeout": 0.3}, "could not join the pool within 0.3 s"),
        ({"label": "other", "timeout": 0.3}, "could not join the pool within 0.3 s"),
    ],
)
def test_rejected_member_can_join_again(pool, options, complaint):
    async def second(join):
        with pytest.raises(OperationError, match=complaint):
            async with join(**options):
                pass
        async with join() as member:
            assert [one.name for one in member.members()] == ["a", "b"]

    pool.run(serve, second)


def test_exception_in_the_block_leaves_gracefully(pool):
    async def second(join):
        with pytest.raises(ZeroDivisionError):
            async with join():
                raise ZeroDivisionError

    pool.run(serve, second)


def test_key_rotation(pool):
    async def first(join):
        async with join(keys=KEY) as member:
            await until(member, "leave")
            assert member.keys == [NEW_KEY]

    async def second(join):
        async with join(keys=[KEY]) as member:
            with pytest.raises(OperationError, match="a: Requested key is not in the keyring"):
                await member.use_key(NEW_KEY)
            await member.install_key(NEW_KEY)
            await member.use_key(NEW_KEY)
            await member.remove_key(KEY)
            assert await member.list_keys() == {NEW_KEY: 2}

    pool.run(first, second)


def test_owners_follow_the_documented_ranking(pool):
    def ranking(key):
        prefix = hashlib.sha256(key).digest()
        return sorted("ab", key=lambda name: hashlib.sha256(prefix + name.encode()).digest())[::-1]

    async def first(join):
        async with join() as member:
            await until(member, "leave")
            assert [one.name for one in member.owners("k", 2)] == ["a"]

    async def second(join):
        async with join(tags={"role": "cache"}) as member:
            for key in "0123456789ü":
                assert [one.name for one in member.owners(key, 3)] == ranking(key.encode())
                assert member.owners(key.encode()) == member.owners(key, 2)[:1]
                assert [one.name for one in member.owners(key, tags={"role": "cache"})] == ["b"]
            assert member.owners("k", tags={"role": "db"}) == []
            with pytest.raises(UsageError, match="count: expected a whole number"):
                member.owners("k", 0)
            with pytest.raises(UsageError, match="key: expected"):
                member.owners(7)

    pool.run(first, second)
