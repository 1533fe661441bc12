"""Kills a server while it leaves or rejoins, and checks its membership after a restart.

    python -m tests.live.leave_kills --kills 50

Two servers keep running. A third, the guest, has `rejoin_after_leave = false`. It is
killed during a leave (started by a signal or a request), during normal operation, or
while it rejoins. The script checks that:

- No node learns of a leave before the guest has persisted it.
- After a persisted leave, the guest rejoins only on request.
- Otherwise the guest rejoins automatically.
- The journal of each killed process can be replayed completely.

Prints the count of each outcome; exits with status 1 if a check failed.
"""

import argparse
import json
import random
import signal
import sys
import tempfile
from collections import Counter
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path

import httpx
import trio

from swimnomad.journal.replay import replay
from swimnomad.protocol.serf.snapshot import PoolSnapshot
from tests.live.server_processes import AgentProcess, Region, compile_agent, until

LEAVE_TIME = 1.5
"""Window for killing a leaving guest, in seconds; a leave takes slightly less."""
RETURN_TIME = 2.0
"""Window for killing a rejoining guest, in seconds from process start."""
WATCHED = 2.0
"""Seconds to watch for an unwanted rejoin, which would take under a second."""
PATIENCE = 300.0
"""Timeout in seconds, long enough for a very busy machine."""
GUEST = "guest.global"
_ROLE = """
server {{
  enabled = true
  bootstrap_expect = {expect}
  rejoin_after_leave = false
}}
gossip {{
  profile = "local"
  journal = "{journal}"
}}
leave_on_terminate = true
"""


class CheckFailed(Exception):
    """A check failed."""


class Pool:
    """The permanent servers and the guest."""

    def __init__(self, region: Region, guest: AgentProcess, rng: random.Random) -> None:
        self.region, self.guest, self.rng = region, guest, rng
        self.counts: Counter[str] = Counter()

    async def statuses(self, by: AgentProcess) -> dict[str, str]:
        """Return one server's member statuses; empty if it does not respond."""
        found = await self.region.look(by, "/v1/agent/members")
        return {one["Name"]: one["Status"] for one in found["Members"]} if found else {}

    async def is_seen(self, *wanted: str) -> bool:
        """Return whether all permanent servers report the guest with one of these statuses."""
        seen = [(await self.statuses(one)).get(GUEST) for one in self.region.servers]
        return all(status in wanted for status in seen)

    async def is_together(self) -> bool:
        """Return whether membership has converged and is stored in the guest's snapshot."""
        everybody = [*self.region.servers, self.guest]
        seen = [await self.statuses(one) for one in everybody]
        known = PoolSnapshot()
        known.read(self.snapshot.read_text(), rejoins_after_leave=False)
        return len(known.nodes) == len(everybody) and all(
            list(one.values()) == ["alive"] * len(everybody) for one in seen
        )

    async def join(self) -> None:
        """Ask the guest to join, as an operator would."""
        for one in (self.region.servers[0], self.guest):
            await until(partial(self._answers, one), PATIENCE)
        path = f"/v1/agent/join?address={self.region.servers[0].host}"
        await self.region.put(self.guest, path, None)
        await until(self.is_together, PATIENCE)

    async def _answers(self, agent: AgentProcess) -> bool:
        return bool(await self.statuses(agent))

    async def kill_in_leave(self, delay: float | None) -> None:
        """Start a leave and kill the guest after `delay` (None: once it is seen as left)."""
        async with trio.open_nursery() as nursery:
            if self.rng.random() < 0.5:
                self.guest.signal(signal.SIGTERM)
            else:
                # The response comes only after the guest has left, so do not wait for it.
                nursery.start_soon(self.region.put, self.guest, "/v1/swimnomad/leave", None)
            if delay is None:
                await until(partial(self.is_seen, "left"), PATIENCE)
            else:
                await trio.sleep(delay)
            nursery.cancel_scope.cancel()
        was_running = self.guest.is_running
        self.end()
        self.counts["killed while leaving" if was_running else "left before the kill"] += 1
        await until(partial(self.is_seen, "failed", "left"), PATIENCE)
        is_recorded, was_heard = self.has_left(), await self.is_seen("left")
        if not is_recorded:
            if was_heard:
                raise CheckFailed("others heard of a leave that is not on the disk")
            self.counts["  killed before the leave began, came back"] += 1
            await self.return_alone()
            return
        if not was_heard:
            # Force-leave the guest, or the servers would treat it as failed and reconnect to it.
            for one in self.region.servers:
                await self.region.put(one, f"/v1/agent/force-leave?node={GUEST}", None)
            await until(partial(self.is_seen, "left"), PATIENCE)
        self.guest.start()
        await until(partial(self._answers, self.guest), PATIENCE)
        with trio.move_on_after(WATCHED):
            while list(await self.statuses(self.guest)) == [GUEST]:  # noqa: ASYNC110
                await trio.sleep(0.1)
            raise CheckFailed("the guest came back though it was told to stay away")
        if self.known_at_start():
            raise CheckFailed("the guest looked for others though it was told to stay away")
        self.counts["  told to leave, stayed away"] += 1
        await self.join()

    async def kill(self) -> None:
        """Kill the guest without warning and wait for it to rejoin."""
        self.end()
        self.counts["killed out of the blue, came back"] += 1
        if self.rng.random() < 0.5:
            await until(partial(self.is_seen, "failed"), PATIENCE)
        await self.return_alone()

    async def kill_in_return(self) -> None:
        """Kill the guest twice, the second time while it rejoins."""
        self.end()
        self.guest.start()
        await trio.sleep(self.rng.uniform(0.0, RETURN_TIME))
        self.end()
        self.counts["killed while returning, came back"] += 1
        await self.return_alone()

    async def return_alone(self) -> None:
        """Start the guest and wait for it to rejoin automatically."""
        self.guest.start()
        try:
            await until(self.is_together, PATIENCE)
        except trio.TooSlowError:
            raise CheckFailed("the guest did not come back") from None

    def end(self) -> None:
        """Send SIGKILL and replay the journal."""
        self.guest.kill()
        try:
            with self.journal.open(encoding="ascii") as lines:
                outcome = replay(lines, GUEST)
        except OSError, ValueError:  # killed before it created a journal
            return
        if outcome.difference is not None:
            raise CheckFailed(f"the guest's journal differs: {outcome.difference}")
        self.counts["journals replayed"] += 1

    def known_at_start(self) -> list[object]:
        """Return the members that the guest tried to rejoin at startup, from its journal."""
        for line in self.journal.read_text().splitlines():
            if '"input":"Rejoin"' in line:
                targets: list[object] = json.loads(line)["targets"]
                return targets
        raise CheckFailed("the guest has not looked at its snapshot")

    @property
    def journal(self) -> Path:
        """Path of the guest's journal."""
        return self.guest.data_dir.parent / "journal"

    @property
    def snapshot(self) -> Path:
        """Return the guest's Serf snapshot."""
        return self.guest.data_dir / "server" / "serf" / "snapshot"

    def has_left(self) -> bool:
        """Return whether the guest's snapshot records a leave."""
        words = [line.partition(":")[0] for line in self.snapshot.read_text().splitlines()]
        return next((word == "leave" for word in words[::-1] if word in ("leave", "alive")), False)


@asynccontextmanager
async def pool_of(
    directory: Path, rng: random.Random, *, stay: int, elects: bool
) -> AsyncIterator[Pool]:
    """Start `stay` servers and the guest, and wait for convergence. `elects` enables Raft."""
    block = f"127.{rng.randint(160, 249)}.{rng.randint(1, 250)}"
    names = [*(f"s{number}" for number in range(1, stay + 1)), "guest"]
    agents = []
    for number, name in enumerate(names, 1):
        journal = directory / name / "journal"
        role = _ROLE.format(expect=len(names) if elects else 0, journal=journal)
        agents.append(AgentProcess(name, f"{block}.{number}", directory / name, role))
    async with httpx.AsyncClient(timeout=PATIENCE, trust_env=False) as client:
        pool = Pool(Region(agents[:-1], client), agents[-1], rng)
        try:
            for agent in agents:
                agent.start()
            for agent in agents[:-1]:
                await until(partial(pool._answers, agent), PATIENCE)
            for agent in agents[1:-1]:
                await pool.region.put(agent, f"/v1/agent/join?address={agents[0].host}", None)
            await pool.join()
            yield pool
        finally:
            for agent in agents:
                agent.kill()


async def run(kills: int, rng: random.Random, directory: Path) -> Counter[str]:
    """Run all kills and return the count of each outcome."""
    async with pool_of(directory, rng, stay=2, elects=True) as pool:
        for _ in range(kills):
            draw = rng.random()
            if draw < 0.6:
                await pool.kill_in_leave(rng.uniform(0.0, LEAVE_TIME) ** 2 / LEAVE_TIME)
            elif draw < 0.8:
                await pool.kill()
            else:
                await pool.kill_in_return()
        return pool.counts


def main() -> int:
    """Parse the arguments and run; return 0 if all checks passed."""
    parser = argparse.ArgumentParser(prog="python -m tests.live.leave_kills")
    parser.add_argument("--kills", type=int, default=50)
    parser.add_argument("--seed", type=int, default=None)
    parser.add_argument("--directory", type=Path, default=None, help="keep data and logs there")
    given = parser.parse_args()
    seed = random.randrange(10**9) if given.seed is None else given.seed
    with tempfile.TemporaryDirectory() as place:
        compile_agent()
        directory = given.directory or Path(place)
        try:
            counts = trio.run(run, given.kills, random.Random(seed), directory)
        except CheckFailed as wrong:
            print(f"seed {seed}: {wrong}")
            return 1
    for what, count in counts.items():
        print(f"{count:4} {what}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
