"""The mistakes, and the random sequence in which a seed makes them."""

import random
import subprocess
import time  # noqa: TID251 - real programs
from collections.abc import Iterator
from pathlib import Path

from reproduce.repairs.mistakes.fleet import Fleet

MISTAKES = (
    "kill",
    "kill",  # It is twice as likely as each of the others.
    "destroy",
    "leave",
    "wipe",
    "move",
    "add",
    "pause",
    "block-raft",
    "block-gossip",
    "force-leave",
    "remove-peer",
)
_PAUSES = (0, 3, 12)
"""The possible delays after a mistake, in seconds."""


def make_mistakes(fleet: Fleet, seed: int, records: Path) -> Iterator[str]:
    """Make two to four mistakes, each followed by a delay and an attempt to write.

    The output of a mistake that fails, for example without a leader, is saved in `records`.

    Yields:
        A short description of each mistake.
    """
    rng = random.Random(f"{fleet.product}/{seed}")
    for number in range(rng.randint(2, 4)):
        responsive = fleet.survey().responsive
        if not responsive:
            return
        name, via, mistake = rng.choice(responsive), rng.choice(responsive), rng.choice(MISTAKES)
        description = mistake if mistake == "add" else f"{mistake} {name}"
        try:
            _make(fleet, mistake, name, via)
        except (RuntimeError, subprocess.TimeoutExpired) as error:
            (records / f"failed-mistake-{number + 1}.txt").write_text(str(error))
            description += " (failed)"
        yield description
        time.sleep(rng.choice(_PAUSES))
        _try_write(fleet, f"after-mistake-{number + 1}")


def _make(fleet: Fleet, mistake: str, name: str, via: str) -> None:
    """Make a mistake with one server. A command about that server is sent to `via`."""
    match mistake:
        case "kill":
            fleet.kill(name)
        case "destroy":
            fleet.destroy(name)
        case "leave":
            _leave(fleet, name)
        case "wipe":
            fleet.kill(name)
            fleet.wipe(name)
            fleet.inventory.machines[name].was_wiped = True
            fleet.start_server(name)
        case "move":
            fleet.move(name)
        case "add":
            fleet.add_server()
        case "pause":
            fleet.pause(name)
        case "block-raft":
            fleet.block_port(name, fleet.raft_port)
        case "block-gossip":
            fleet.block_port(name, fleet.port)
        case "force-leave":
            _force_leave(fleet, via, name)
        case "remove-peer":
            fleet.remove_peer(via, name)
        case _:
            raise ValueError(f"unknown mistake {mistake!r}")


def _leave(fleet: Fleet, name: str) -> None:
    """Shut a server down in the usual way. Nomad has no `leave` command, and gets SIGTERM."""
    try:
        if fleet.product == "consul":
            fleet.shell(name, f"consul leave -http-addr={fleet.url(name)}")
    finally:
        fleet.stop_server(name)


def _force_leave(fleet: Fleet, via: str, name: str) -> None:
    if fleet.product == "consul":
        fleet.shell(via, f"consul force-leave -http-addr={fleet.url(via)} {name}")
    else:
        fleet.shell(via, f"nomad server force-leave -address={fleet.url(via)} {name}.global")


def _try_write(fleet: Fleet, key: str) -> None:
    """Send a write to each server in turn, and record it if one acknowledges it."""
    if any(fleet.accepts_write(name, key) for name in fleet.survey().responsive):
        fleet.written.append(key)
