"""Kills a region's servers at random times and checks that acknowledged writes are durable.

    python -m tests.live.region_power_cut --kills 200

Three processes run Raft on real disks and sockets. The leader writes entries sequentially, and
occasionally saves and restores the state. One server or all are sent SIGKILL at random times, even
while taking, sending or receiving snapshots. In half of the cases the unsynced end of the
write-ahead log is truncated or overwritten with noise, to simulate a power failure.

Every leader first records the state that it finds. This must equal the previous leader's
acknowledged writes, in order, with or without the one write or restore whose outcome was
indeterminate. So no acknowledged write is lost, duplicated or reordered.
"""

import argparse
import hashlib
import os
import random
import re
import signal
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from typing import Any

import trio

from swimnomad.base.names import Address
from swimnomad.errors import OperationError
from swimnomad.live.agent.raft_wiring import LiveConsensus
from swimnomad.live.rpc.dialling import dial_tcp
from swimnomad.live.rpc.raft.transport import RaftTransport
from swimnomad.live.runtime.inbox import Inbox
from swimnomad.live.storage.raft_directory import DiskStore
from swimnomad.live.storage.sqlite_log import FILE, MARK
from swimnomad.nomad.interfaces.raft_api import LeadershipReady, RaftPeer
from swimnomad.nomad.state import machine
from swimnomad.protocol.raft.config import RaftConfig
from swimnomad.protocol.raft.effects import Change
from tests.live.power_cut import tear
from tests.live.raft_clusters import Machine, replace

NAMES = "abc"
PORT = 4647
TIMINGS: dict[str, Any] = {
    "heartbeat_timeout": 0.15,
    "election_timeout": 0.15,
    "leader_lease": 0.12,
    "snapshot_interval": 0.05,
    "snapshot_threshold": 40,
    "trailing_entries": 20,
}
OUTCOME_TIME = 5.0
"""Write timeout in seconds."""


def digest_of(texts: Sequence[str]) -> str:
    return f"{len(texts)}:{hashlib.blake2b(' '.join(texts).encode(), digest_size=8).hexdigest()}"


class Notes:
    """A server's operation log, which persists when its process is killed."""

    def __init__(self, path: Path) -> None:
        self._file = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600)

    def add(self, *words: object) -> None:
        os.write(self._file, (" ".join(map(str, words)) + "\n").encode())


class NotedStore(DiskStore):
    """Records the size of the write-ahead log after each durable write."""

    def __init__(self, directory: Path, notes: Notes) -> None:
        super().__init__(directory)
        self._notes = notes
        self._place = directory

    def write(self, changes: Sequence[Change]) -> None:
        super().write(changes)
        size = (self._place / f"{FILE}-wal").stat().st_size
        self._notes.add(size, (self._place / MARK).read_bytes().hex())


# --- a server -------------------------------------------------------------------------------------


class Server:
    """A server process, which also acts as the only client while it is leader."""

    def __init__(self, name: str, block: str, place: Path, boot: int) -> None:
        self.name, self.boot = name, boot
        self.hosts = {each: f"{block}.{number}" for number, each in enumerate(NAMES, 1)}
        self.notes = Notes(place / f"{name}.notes")
        self.machine = Machine()
        store = NotedStore(place / name, Notes(place / f"{name}.synced"))
        address = f"{self.hosts[name]}:{PORT}"
        self.raft = LiveConsensus(
            RaftConfig(id=address, address=address, **TIMINGS),
            store,
            self.machine,
            self._make_transport,
            replace=replace,
        )
        self._rng = random.Random(f"{name}{boot}")
        self._ready = trio.Event()

    def _make_transport(self, inbox: Inbox) -> RaftTransport:
        dial = partial(dial_tcp, source_host=self.hosts[self.name])
        self.transport = RaftTransport(inbox, dial=dial)
        return self.transport

    async def run(self) -> None:
        self.raft.hub.listen(self._hear)
        listeners = await trio.open_tcp_listeners(PORT, host=self.hosts[self.name])
        async with trio.open_nursery() as nursery:
            nursery.start_soon(trio.serve_listeners, self._serve, listeners)
            await nursery.start(self.raft.serve)
            if not self.raft.configuration:
                peers = [
                    RaftPeer(f"{host}:{PORT}", Address(host, PORT)) for host in self.hosts.values()
                ]
                await self.raft.bootstrap(peers, trio.current_time() + OUTCOME_TIME)
            while True:
                await self._ready.wait()
                self._ready = trio.Event()
                await self._lead()

    async def _serve(self, stream: trio.SocketStream) -> None:
        try:
            if await stream.receive_some(1):
                await self.transport.serve(stream, Address("127.0.0.1", 1))
        except trio.BrokenResourceError:
            pass

    def _hear(self, event: object) -> None:
        if isinstance(event, LeadershipReady):
            self._ready.set()

    async def _lead(self) -> None:
        """Write until an outcome is indeterminate or leadership is lost."""
        term = self.raft.node.term
        if not self.raft.is_ready:
            return
        self.notes.add("lead", term, digest_of(self.machine.texts))
        saved: bytes | None = None
        number = 0
        while self.raft.is_ready and self.raft.node.term == term:
            number += 1
            deadline = trio.current_time() + OUTCOME_TIME
            chance = self._rng.random()
            try:
                if chance < 0.05 or saved is None:
                    saved = (await self.raft.save_snapshot(deadline)).data
                    self.notes.add("saved")
                elif chance < 0.15:
                    self.notes.add("restore")
                    await self.raft.restore_snapshot(saved, deadline)
                    self.notes.add("done")
                else:
                    text = f"{self.name}{self.boot}.{term}.{number}"
                    text += "x" * self._rng.choice((0, 0, 100, 3000))
                    self.notes.add("write", text)
                    await self.raft.propose(text.encode(), deadline)
                    self.notes.add("done")
            except OperationError as error:
                if error.may_have_happened:
                    return
                self.notes.add("not", error)


# --- fault injection ------------------------------------------------------------------------------


def _wait_for(condition: Callable[[], bool], seconds: float) -> bool:
    """Poll until the condition is true; return False on timeout."""
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        if condition():
            return True
        time.sleep(0.01)
    return False


class Region:
    """The server processes and their persistent disks."""

    def __init__(self, place: Path, rng: random.Random) -> None:
        self._place = place
        self._rng = rng
        self._block = f"127.{rng.randint(160, 249)}.{1 + os.getpid() % 250}"
        self._children: dict[str, int] = {}
        self._boots = 0
        self.counts: Counter[str] = Counter()

    def start(self, name: str) -> None:
        self._boots += 1
        child = os.fork()
        if child:
            self._children[name] = child
            return
        try:
            machine.PIECE_BYTES = 2000  # type: ignore[misc]  # so that a restore takes a while
            server = Server(name, self._block, self._place, self._boots)
            trio.run(server.run)
        except BaseException as error:
            os.write(2, f"{name}: {error!r}\n".encode())
        finally:
            os._exit(1)

    def kill(self, names: Sequence[str], *, power: bool) -> None:
        """Kill servers; with `power`, their disks also lose unsynced data."""
        for name in names:
            os.kill(self._children[name], signal.SIGKILL)
        for name in names:
            _, status = os.waitpid(self._children.pop(name), 0)
            assert status == signal.SIGKILL, f"server {name} had ended by itself: {status}"
            with (self._place / f"{name}.notes").open("a") as notes:
                notes.write("end\n")
            self.counts["kills"] += 1
            self.counts["torn"] += power and self._tear(name)

    def _tear(self, name: str) -> bool:
        synced = self._place / f"{name}.synced"
        lines = synced.read_text().splitlines() if synced.exists() else []
        if not lines:
            return False
        size, mark = lines[-1].split()
        return tear(self._place / name, (int(size), bytes.fromhex(mark)), self._rng)

    def run(self, kills: int) -> None:
        """Perform the kills, then kill all servers so that a new leader records the final state."""
        rng = self._rng
        try:
            for name in NAMES:
                self.start(name)
            while self.counts["kills"] < kills - len(NAMES):
                if rng.random() < 0.8:  # sometimes skip the wait, to hit elections
                    self._wait_for_notes(rng.randint(0, 80))
                time.sleep(0.05 * rng.random())
                names = NAMES if rng.random() < 0.2 else rng.choice(NAMES)
                self.kill(names, power=rng.random() < 0.5)
                time.sleep(rng.choice((0.0, 0.2)) * rng.random())
                for name in names:
                    self.start(name)
            # In a short run, all kills so far may have come before the first election.
            assert _wait_for(self._has_written, 60), "no write was acknowledged within 60 s"
            self._record_final_state()
        finally:
            for child in self._children.values():
                os.kill(child, signal.SIGKILL)
                os.waitpid(child, 0)

    def _record_final_state(self) -> None:
        """Wait for a new leader, which records the final state."""
        self.kill(NAMES, power=True)
        for name in NAMES:
            self.start(name)
        has_leader = _wait_for(lambda: any(map(self._leads, NAMES)), 60)
        assert has_leader, "no leader within 60 s after the last kill"

    def _has_written(self) -> bool:
        notes = (path.read_text() for path in self._place.glob("*.notes"))
        return any(re.search(r"\nwrite \S+\ndone\n", text) for text in notes)

    def _wait_for_notes(self, count: int) -> None:
        """Wait up to 10 s for the servers to write `count` more records."""
        enough = self._count_notes() + count
        _wait_for(lambda: self._count_notes() >= enough, 10)

    def _count_notes(self) -> int:
        return sum(path.read_bytes().count(b"\n") for path in self._place.glob("*.notes"))

    def _leads(self, name: str) -> bool:
        """Return whether a server's records show that it has been leader since startup."""
        path = self._place / f"{name}.notes"
        notes = path.read_text() if path.exists() else ""
        return "lead " in notes[notes.rfind("end\n") + 1 :]


# --- checker --------------------------------------------------------------------------------------


def terms_of(place: Path) -> dict[int, list[list[str]]]:
    """Each leader's records, by term."""
    terms: dict[int, list[list[str]]] = {}
    for path in sorted(place.glob("*.notes")):
        notes: list[list[str]] = []
        for line in path.read_text().splitlines():
            words = line.split(" ")
            if words[0] == "end":
                notes = []
            elif words[0] == "lead":
                notes = terms[int(words[1])] = [words]
            else:
                notes.append(words)
    return terms


def judge(terms: dict[int, list[list[str]]]) -> Counter[str]:
    """Assert that the state is preserved across leader changes."""
    counts: Counter[str] = Counter()
    possible: list[list[str]] = [[]]
    for term, ((_, _, found), *notes) in sorted(terms.items()):
        fitting = [texts for texts in possible if digest_of(texts) == found]
        expected = " or ".join(map(digest_of, possible))
        assert fitting, f"the leader of term {term} finds {found}, not {expected}"
        counts["leaders"] += 1
        state = fitting[0]
        saved: list[str] = []
        after: list[str] | None = None
        what = ""
        for words in notes:
            match words:
                case ["saved"]:
                    saved = state
                case ["write", text]:
                    after, what = [*state, text], "writes"
                case ["restore"]:
                    after, what = saved, "restores"
                case ["done"]:
                    assert after is not None
                    state, after = after, None
                    counts[what] += 1
                case ["not", *_]:
                    after = None
        counts["unknown"] += after is not None
        possible = [state] if after is None else [state, after]
    return counts


def main() -> None:
    """Run a region and check its history."""
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0] if __doc__ else None)
    parser.add_argument("--kills", type=int, default=200)
    parser.add_argument("--seed", type=int, default=None)
    parser.add_argument("--directory", type=Path, default=None)
    options = parser.parse_args()
    seed = random.randrange(10**9) if options.seed is None else options.seed
    start = time.monotonic()
    with tempfile.TemporaryDirectory() as temporary:
        place = options.directory or Path(temporary)
        region = Region(place, random.Random(seed))
        try:
            region.run(options.kills)
            counts = judge(terms_of(place))
            assert counts["writes"], "nothing was written"
        except AssertionError as error:
            sys.exit(f"seed {seed}: {error}")
    seconds = time.monotonic() - start
    print(
        f"{region.counts['kills']} kills, {region.counts['torn']} with a torn end, seed {seed}:"
        f" {counts['writes']} writes and {counts['restores']} restores acknowledged by"
        f" {counts['leaders']} leaders in {seconds:.0f} s; none was lost or doubled"
    )


if __name__ == "__main__":
    main()
