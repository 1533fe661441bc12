"""`swimnomad.join` on loopback, from trio, asyncio and blocking code."""

import asyncio
import re
import signal
import socket
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
import trio

import swimnomad
from swimnomad import BroadcastEvent, EventsLost, MembershipEvent, QueryEvent
from swimnomad.errors import OperationError, UsageError
from swimnomad.live.embed import session, socket_session
from swimnomad.live.embed.thread import result_of

pytestmark = [pytest.mark.live, pytest.mark.usefixtures("steady_threads")]

DEADLINE = 30.0
QUICK = {"gossip_interval": 0.02, "leave_propagate_delay": 0.05}
KEY, NEW_KEY = "A" * 22 + "==", "B" * 21 + "A=="
GUIDE = Path(__file__).parents[3] / "docs/how-to/embed.md"


def join(name, *seeds, **options):
    options = {"bind": "127.0.0.1:0", "settings": QUICK, **options}
    return swimnomad.join(seeds, name=name, **options)


def wait_for(member, kind, name):
    """Return the next event that matches this membership kind or class and this name."""
    for event in member.events(DEADLINE):
        if isinstance(event, MembershipEvent):
            if (event.kind, event.member.name) == (kind, name):
                return event
        elif type(event) is kind and event.name == name:
            return event
    raise AssertionError(f"no {kind} event for {name}")


def python(code, *arguments, **options):
    return subprocess.Popen(
        [sys.executable, "-c", code, *arguments], stdout=subprocess.PIPE, text=True, **options
    )


@pytest.fixture
def seed():
    with join("seed", tags={"role": "db"}) as member:
        yield member


@pytest.fixture
def unused():
    """Return the address of a port that refuses connections, and a function that frees it."""
    with socket.socket() as sock:
        sock.bind(("127.0.0.1", 0))
        yield f"127.0.0.1:{sock.getsockname()[1]}", sock.close


def test_blocking_member_replies_to_a_query(seed):
    with join("cache", seed.address) as member, ThreadPoolExecutor(1) as pool:
        asking = pool.submit(member.query, "size", nodes=["seed"], timeout=DEADLINE)
        assert seed.reply(wait_for(seed, QueryEvent, "size"), b"7")
        assert asking.result().replies == {"seed": b"7"}


async def test_trio_cancellation_loses_no_events_and_leaves_gracefully(seed):
    with trio.CancelScope() as block:
        async with join("cache", seed.address) as member:
            events = member.events()
            with trio.move_on_after(0):
                await anext(events)
            assert (await anext(events)).member.name == "cache"
            block.cancel()
            await trio.sleep_forever()
    assert [one.status for one in member.members(status=None)] == ["left", "alive"]
    wait_for(seed, "leave", "cache")


def test_asyncio_cancellation_aborts_join_and_frees_port(unused):
    address, free = unused

    async def main():
        async with asyncio.timeout(0.05), join("a", "127.0.0.1:1", bind=address):
            pytest.fail("there is no seed")

    free()
    with pytest.raises(TimeoutError):
        asyncio.run(main())
    with join("b", bind=address) as member:
        assert member.address == address


def test_join_is_retried_until_seed_starts(unused):
    address, free = unused
    with join("early", address, wait=False) as early:
        assert len(early.members()) == 1
        free()
        with join("seed", bind=address):
            wait_for(early, "join", "seed")


def test_join_timeout_error_includes_cause(unused):
    with pytest.raises(OperationError, match=f"within 2 s: {unused[0]}: .*connection refused"):
        join("a", unused[0], timeout=2).start()


def test_self_seeded_member_bootstraps_pool(unused):
    address, free = unused
    free()
    with join("first", address, bind=address), join("second", address, bind=None) as second:
        assert [one.name for one in second.members()] == ["first", "second"]
        assert second.address.startswith("127.0.0.1:")


def test_duplicate_name_is_rejected_without_removing_existing_member(seed):
    with pytest.raises(OperationError, match=f"'seed' is used by the member at {seed.address}"):
        join("seed", seed.address).start()
    assert [one.status for one in seed.members(status=None)] == ["alive"]


def test_key_rotation_succeeds_and_join_with_wrong_key_fails():
    slow = {
        "settings": {**QUICK, "query_timeout_mult": 1000}
    }  # key operations return once all reply
    with join("a", keys=[KEY], **slow) as a, join("b", a.address, keys=KEY, **slow) as b:
        wait_for(a, "join", "b")
        with pytest.raises(OperationError, match="b: Requested key is not in the keyring"):
            a.use_key(NEW_KEY)
        a.install_key(NEW_KEY)
        a.use_key(NEW_KEY)
        a.remove_key(KEY)
        assert (b.keys, b.list_keys()) == ([NEW_KEY], {NEW_KEY: 2})
        with pytest.raises(OperationError, match="could not join"):
            join("c", a.address, keys=[KEY], timeout=0.3).start()


def test_slow_consumer_is_notified_of_lost_event_count():
    with join("slow", event_buffer=10) as member:
        for number in range(100):
            member.broadcast("tick", b"%d" % number)
        lost, *kept = member.events(timeout=0)
    assert lost == EventsLost(91)  # including its own join
    assert [int(event.payload) for event in kept] == list(range(90, 100))


@pytest.mark.parametrize(
    ("options", "complaint"),
    [
        ({"seeds": ["db:http"]}, "seeds: expected HOST or HOST:PORT, got 'db:http'"),
        ({"seeds": ["http://127.0.0.1:7946"]}, "seeds: expected HOST or HOST:PORT"),
        ({"seeds": "127.0.0.1,127.0.0.2"}, "seeds: expected HOST or HOST:PORT"),
        ({"tags": {"port": 80}}, "tags: expected `str`, got `int` in {'port': 80}"),
        ({"tags": {"a": "x" * 600}}, "more than the 512 allowed"),
        ({"name": ""}, "name: expected 1 to 1024 bytes"),
        ({"bind": "localhost:1"}, "bind: expected IP or IP:PORT"),
        ({"bind": "0.0.0.0"}, "cannot reach 0.0.0.0; pass advertise=IP"),
        ({"keys": ["c2hvcnQ="]}, "key size must be 16, 24 or 32 bytes"),
        ({"profile": "fast"}, "unknown profile 'fast'"),
        ({"settings": {"probe_intervall": 1}}, "did you mean 'probe_interval'"),
        ({"settings": {"probe_interval": "1s"}}, "expected `float`, got `str`"),
        ({"timeout": 0}, "timeout: expected a positive number of seconds"),
    ],
)
def test_invalid_arguments_are_rejected_before_startup(options, complaint):
    with pytest.raises(UsageError, match=re.escape(complaint)):
        swimnomad.join(**options)


@pytest.mark.parametrize("key", [KEY, KEY.encode(), f"{KEY}\n".encode(), bytes(16)])
def test_key_may_be_base64_text_base64_bytes_or_raw_bytes(key):
    with join("a", keys=[key]) as member:
        assert member.keys == [KEY]


def test_label_mismatch_error_includes_hint(seed):
    with pytest.raises(OperationError, match="keys and label match"):
        join("a", seed.address, label="other", timeout=1).start()


def test_failed_calls_do_not_stop_the_member(seed):
    with pytest.raises(UsageError, match="status: expected alive, leaving, left, failed or None"):
        seed.members(status="dead")
    with pytest.raises(UsageError, match="tags: expected `str`, got `int`"):
        seed.members(tags={"port": 80})
    with pytest.raises(UsageError, match="payload: expected `bytes`, got `str`"):
        seed.broadcast("e", "dGV4dA==")
    with pytest.raises(OperationError, match="512"):
        seed.broadcast("e", bytes(600))
    with pytest.raises(UsageError, match="not encrypted"):
        seed.list_keys()
    with pytest.raises(UsageError, match="address already in use"):
        join("other", bind=seed.address).start()
    seed.broadcast("e", bytearray(b"ok"))
    assert wait_for(seed, BroadcastEvent, "e").payload == b"ok"


async def test_leave_aborts_pending_calls_and_stops_thread():
    async with join("a") as member:
        [thread] = [one for one in threading.enumerate() if one.name == "swimnomad gossip"][-1:]
        waiting = member._session.submit(trio.sleep_forever)
    with pytest.raises(OperationError, match="has left"):
        await result_of(waiting)
    with pytest.raises(OperationError, match="has left"):
        await member.broadcast("late")
    thread.join(DEADLINE)
    assert not thread.is_alive()


def test_internal_error_stops_only_affected_member(seed, monkeypatch):
    with join("broken") as broken:
        monkeypatch.setattr(session, "pool_event", lambda event: 1 / 0)
        with pytest.raises(OperationError):
            broken.broadcast("e")
    monkeypatch.undo()
    with pytest.raises(OperationError, match="ZeroDivisionError"):
        list(broken.events())
    seed.broadcast("e")


PROGRAM = """
import os, sys, swimnomad
member = swimnomad.join(sys.argv[1], name="app", bind="127.0.0.1:0").start()
print(*sys.modules, flush=True)
if os.fork() == 0:
    try:
        member.members()
    except swimnomad.errors.UsageError:
        swimnomad.join(sys.argv[1], name="child", bind="127.0.0.1:0").start()
else:
    os.wait()
"""


@pytest.mark.slow
def test_embedding_program_has_few_imports_can_fork_and_leaves_on_exit(seed):
    with python(PROGRAM, seed.address) as program:
        modules = set(program.stdout.read().split())
    unwanted = {"httpx", "starlette", "hypercorn", "numpy", "click", "yaml", "re2", "asyncio"}
    assert not modules & {*unwanted, "swimnomad.live.rpc", "swimnomad.nomad.api"}
    assert program.returncode == 0
    wait_for(seed, "leave", "child")
    wait_for(seed, "leave", "app")


OBSERVER = """
import swimnomad
settings = {"probe_interval": 0.4, "probe_timeout": 0.2}  # marks a member failed within 2.5 s
with swimnomad.join(name="observer", bind="127.0.0.1:0", settings=settings) as member:
    print(member.address, flush=True)
    print(next(e.kind for e in member.events(60) if e.kind != "join"))
"""


@pytest.mark.real_clock
def test_busy_event_loop_does_not_cause_false_positive():
    async def main(address):
        async with join("busy", address):
            end = time.monotonic() + 6
            while time.monotonic() < end:
                pass

    with python(OBSERVER) as observer:
        asyncio.run(main(observer.stdout.readline().strip()))
        assert observer.stdout.read() == "leave\n"


@pytest.mark.real_clock
def test_guide_examples_pass_mypy_and_first_example_runs(tmp_path, monkeypatch):
    examples = re.findall(r"```python\n(import .*?)```", GUIDE.read_text(), re.DOTALL)
    assert len(examples) >= 2
    for number, example in enumerate(examples):
        (tmp_path / f"example_{number}.py").write_text(example)
    command = [sys.executable, "-m", "mypy", "--strict", *map(str, tmp_path.glob("*.py"))]
    checked = subprocess.run(command, capture_output=True, text=True, cwd=GUIDE.parents[2])
    assert checked.returncode == 0, checked.stdout
    # A test run in the background inherits an ignored SIGINT.
    code = "import signal; signal.signal(signal.SIGINT, signal.default_int_handler)\n"
    monkeypatch.setenv("GOSSIP_KEY", KEY)
    with (
        join("seed", keys=[KEY]) as seed,
        python(
            code + examples[0].replace("10.0.0.1:7946", seed.address), stderr=subprocess.DEVNULL
        ) as program,
    ):
        try:
            assert wait_for(seed, BroadcastEvent, "invalidate").payload == b"user:42"
        finally:
            program.send_signal(signal.SIGINT)
        wait_for(seed, "leave", "cache-1")


@pytest.mark.parametrize(
    "options",
    [
        {"bind": "192.0.2.1:0"},
        {"bind": "0.0.0.0:0", "advertise": "127.0.0.1"},
        {"bind": None},
        {"bind": None, "wait": False},
    ],
)
def test_member_beyond_loopback_is_refused_without_keys(options, monkeypatch):
    monkeypatch.setattr(socket_session, "local_host", lambda targets: "192.0.2.1")
    with pytest.raises(UsageError, match=r"pass keys .* or allow_unencrypted=True"):
        join("a", "127.0.0.1:1", **options).start()


@pytest.mark.parametrize("options", [{"keys": [KEY]}, {"allow_unencrypted": True}])
def test_member_beyond_loopback_starts_with_keys_or_on_request(options, monkeypatch):
    monkeypatch.setattr(socket_session, "is_loopback", lambda host: False)
    with join("a", **options) as member:
        assert [peer.name for peer in member.members()] == ["a"]
