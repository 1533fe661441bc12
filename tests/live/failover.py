"""Kills, pauses and isolates the leaders of five server processes, and checks the results.

    python -m tests.live.failover --kills 10

Followers are also killed, and removed from Raft by force-leave or Autopilot.

Tokens are written and read over HTTP throughout, and the history is checked at the end (see
`recording`). Two client agents send heartbeats and must never be marked down. Prints the duration
of each step; exits with status 1 if a check failed.
"""

import argparse
import random
import statistics
import sys
import tempfile
from functools import partial
from pathlib import Path

import trio
from rich.console import Console
from rich.table import Table

from tests.live.recording import NO_LEADER, Recording
from tests.live.server_processes import Region, compile_agent, frozen, region_of, until

SERVERS = 5
CLIENTS = 2
WANTED = 5.0
"""Maximum time to elect a new leader, in seconds."""
TTL_MAX, GRACE = 20.0, 10.0
"""Maximum heartbeat TTL in a small cluster, and the leader's grace period, in seconds."""
FREEZE = TTL_MAX + GRACE + 5.0
"""Pause duration in seconds; exceeds every heartbeat deadline on the leader."""
BACK_BOUND = 20.0
"""Rejoin timeout in seconds. If gossip misses the leader, push/pull takes up to 15 s."""
REMOVED_BOUND = 35.0
"""Removal timeout: suspicion (18 s), Autopilot's interval (10 s) and a probe."""
_CONFIGURATION = "/v1/operator/raft/configuration?stale"
_AUTOPILOT = "/v1/operator/autopilot/configuration"
EXPIRED = "node TTL expired"


class Journal:
    """Measured durations and failed checks."""

    def __init__(self) -> None:
        self.times: dict[str, list[float]] = {}
        self.problems: list[str] = []

    def took(self, what: str, seconds: float, wanted: float = WANTED) -> None:
        """Record a duration."""
        self.times.setdefault(what, []).append(seconds)
        if seconds > wanted:
            self.problems.append(f"{what} took {seconds:.2f} s")

    def expect(self, holds: bool, problem: str) -> None:
        """Record a failure if the condition is false."""
        if not holds:
            self.problems.append(problem)


async def kill_leader(region: Region, journal: Journal, recording: Recording) -> None:
    """Kill the leader, wait for a new one, and restart the old one with its data."""
    leader = await region.leader()
    start = trio.current_time()
    leader.kill()
    rest = [server for server in region.servers if server is not leader]
    await region.leader(rest, other_than=leader)
    journal.took("leader after SIGKILL", trio.current_time() - start)
    await recording.acknowledged_more()
    journal.took("write acknowledged after SIGKILL", trio.current_time() - start, WANTED + 2)
    start = trio.current_time()
    leader.start()
    await region.leader()
    journal.took("killed one back, leader known to it", trio.current_time() - start, 10.0)


async def freeze_leader(
    region: Region, journal: Journal, recording: Recording, seconds: float = FREEZE
) -> None:
    """Pause the leader until another is elected; it must resume as a follower."""
    leader = await region.leader()
    start = trio.current_time()
    rest = [server for server in region.servers if server is not leader]
    with frozen(leader):
        await region.leader(rest, other_than=leader)
        journal.took("leader after SIGSTOP", trio.current_time() - start)
        await trio.sleep_until(start + seconds)
    start = trio.current_time()

    async def follows() -> bool:
        found = await region.look(leader, "/v1/agent/self")
        return bool(found) and found["stats"]["raft"]["state"] == "Follower"

    await until(follows)
    journal.took("frozen leader steps down on waking", trio.current_time() - start)
    await region.leader(other_than=leader)
    journal.took("frozen leader knows the new one", trio.current_time() - start)
    await recording.acknowledged_more()


async def freeze_all(region: Region, journal: Journal, recording: Recording) -> None:
    """Pause all servers, as when a machine sleeps, so that no heartbeat is received."""
    with frozen(*region.servers):
        await trio.sleep(FREEZE)
    start = trio.current_time()
    await region.leader()
    journal.took("leader after all were frozen", trio.current_time() - start, 10.0)
    await recording.acknowledged_more()


async def leave_minority(
    region: Region, journal: Journal, recording: Recording, *, with_leader: bool
) -> None:
    """Pause three of five servers, check that the other two reject writes, then resume."""
    leader = await region.leader()
    others = [server for server in region.servers if server is not leader]
    kept = [leader, others[0]] if with_leader else others[:2]
    label = "with the leader" if with_leader else "without the leader"
    start = trio.current_time()
    with frozen(*(server for server in region.servers if server not in kept)):
        await region.without_leader(kept)
        journal.took(f"minority {label} knows no leader", trio.current_time() - start)
        for server in kept:
            start = trio.current_time()
            answer = await recording.make(server, f"{label}, at {server.name}", patience=30.0)
            journal.took(f"minority {label} refuses", trio.current_time() - start, WANTED + 2)
            journal.expect(answer == (500, NO_LEADER), f"a minority answered {answer}")
    start = trio.current_time()
    await region.leader()
    journal.took("leader after the minority healed", trio.current_time() - start, 10.0)
    await recording.acknowledged_more()


async def until_peers(region: Region, count: int) -> float:
    """Wait until all running servers list `count` Raft peers; return the elapsed seconds."""
    running = [server for server in region.servers if server.is_running]

    async def all_show() -> bool:
        shown = [await region.look(server, _CONFIGURATION) for server in running]
        return all(one is not None and len(one["Servers"]) == count for one in shown)

    return await until(all_show, 2 * BACK_BOUND)


async def set_clean_up(region: Region, journal: Journal, is_on: bool) -> None:
    """Enable or disable Autopilot's dead server cleanup."""
    leader = await region.leader()
    settings = {**await region.look(leader, _AUTOPILOT), "CleanupDeadServers": is_on}
    status, text = await region.put(leader, _AUTOPILOT, settings)
    journal.expect(status == 200, f"the settings of Autopilot: {status} {text!r}")


async def lose_follower(region: Region, journal: Journal, *, is_forced: bool) -> None:
    """Kill a follower, wait for its removal by force-leave or Autopilot, and restart it."""
    await set_clean_up(region, journal, not is_forced)
    leader = await region.leader()
    journal.took("all five are peers", await until_peers(region, SERVERS), BACK_BOUND)
    follower = next(server for server in region.servers if server is not leader)
    follower.kill()
    if is_forced:
        start = trio.current_time()

        async def is_failed() -> bool:
            found = await region.look(leader, "/v1/agent/members") or {"Members": ()}
            states = {member["Name"]: member["Status"] for member in found["Members"]}
            return states.get(f"{follower.name}.global") == "failed"

        await until(is_failed)
        journal.took("killed follower is failed", trio.current_time() - start, 10.0)
        journal.took("its peer is still there", await until_peers(region, SERVERS), 1.0)
        path = f"/v1/agent/force-leave?node={follower.name}.global"
        status, text = await region.put(leader, path, None)
        journal.expect(status == 200, f"force-leave answered {status} {text!r}")
    label = "force-leave removes the peer" if is_forced else "Autopilot removes a dead peer"
    journal.took(
        label, await until_peers(region, SERVERS - 1), WANTED if is_forced else REMOVED_BOUND
    )
    follower.start()
    journal.took("it is back and a peer again", await until_peers(region, SERVERS), BACK_BOUND)
    await region.leader()


async def show_ready(region: Region) -> bool:
    """Return whether all servers report all clients as ready."""
    for server in region.servers:
        nodes = await region.look(server, "/v1/nodes?stale") or []
        if [node["Status"] for node in nodes] != ["ready"] * CLIENTS:
            return False
    return True


async def judge(region: Region, journal: Journal, recording: Recording) -> None:
    """Check the recorded history against the state of every server."""
    journal.took("all servers hold the same", await recording.until_all_agree(), 10.0)
    journal.problems += await recording.problems()
    journal.took("all servers show all clients ready", await until(partial(show_ready, region)))
    expired = sum(server.log.count(EXPIRED) for server in region.servers)
    journal.expect(not expired, f"clients were taken for down {expired} times")


def show(journal: Journal, recording: Recording) -> None:
    """Print the table."""
    table = Table(title=f"{SERVERS} server processes, raft_multiplier 1", title_justify="left")
    for name in ("seconds", "times", "median", "max"):
        table.add_column(name, justify="left" if name == "seconds" else "right")
    for what, times in journal.times.items():
        median, most = statistics.median(times), max(times)
        table.add_row(what, str(len(times)), f"{median:.2f}", f"{most:.2f}")
    console = Console()
    console.print(table)
    console.print(
        f"{recording.acknowledged} tokens made; "
        f"{len(recording.renamed)} reads and changes of names judged"
    )
    for (outcome, text), count in recording.reasons.most_common():
        console.print(f"{count} × {outcome.value}: {text}", soft_wrap=True)
    for problem in journal.problems:
        console.print(f"PROBLEM: {problem}", soft_wrap=True)


async def run(kills: int, rng: random.Random, directory: Path) -> tuple[Journal, Recording]:
    """Run all steps and return the results."""
    journal = Journal()
    start = trio.current_time()
    async with region_of(SERVERS, directory, clients=CLIENTS) as region:
        await region.leader()
        journal.took("leader known everywhere after the start", trio.current_time() - start)
        for client in region.clients:
            client.start()
        status, text = await region.put(region.servers[0], "/v1/acl/bootstrap", None)
        journal.expect(status == 200, f"bootstrap of ACLs answered {status} {text!r}")
        await until(partial(show_ready, region))
        recording = Recording(region, rng)
        async with recording.going_on():
            for _ in range(kills):
                await kill_leader(region, journal, recording)
            await freeze_leader(region, journal, recording)
            await freeze_all(region, journal, recording)
            await leave_minority(region, journal, recording, with_leader=True)
            await leave_minority(region, journal, recording, with_leader=False)
            await lose_follower(region, journal, is_forced=True)
            await lose_follower(region, journal, is_forced=False)
        await judge(region, journal, recording)
    return journal, recording


def main() -> int:
    """Parse the arguments and run; return 0 if all checks passed."""
    parser = argparse.ArgumentParser(prog="python -m tests.live.failover")
    parser.add_argument("--kills", type=int, default=10)
    parser.add_argument("--seed", type=int, default=None)
    parser.add_argument("--directory", type=Path, default=None, help="keep data and logs there")
    given = parser.parse_args()
    seed = random.randrange(10**9) if given.seed is None else given.seed
    with tempfile.TemporaryDirectory() as place:
        rng, directory = random.Random(seed), given.directory or Path(place)
        compile_agent()
        journal, recording = trio.run(run, given.kills, rng, directory)
    show(journal, recording)
    return 1 if journal.problems else 0


if __name__ == "__main__":
    sys.exit(main())
