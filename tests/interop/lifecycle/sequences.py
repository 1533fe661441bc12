"""Generates what happens to the servers of a cluster."""

import random
from typing import NamedTuple

DETECTION = 70.0
"""Seconds in which Nomad marks a server failed, and removes it."""
RECOVERY = 35.0
"""Seconds in which a server that has joined becomes a voter."""
BRIEF = 12.0
"""Seconds for an election, but too few for gossip to mark a server failed."""


class Phase(NamedTuple):
    """An action on the current victims, and the seconds for which its effects are observed.

    With `victims`, the roles of new victims are picked first.
    """

    action: str
    seconds: float
    victims: tuple[str, ...] = ()

    def __str__(self):
        return " ".join([self.action, " and ".join(self.victims)]).strip()


class Sequence(NamedTuple):
    servers: int
    phases: list[Phase]


def _episodes(role, servers):
    """Return the stories of a server. After each, all running servers are healthy voters."""
    victim, back = (role,), Phase("restart", RECOVERY)
    majority = (role, *["follower"] * (servers // 2))
    return [
        [Phase("start", RECOVERY, ("new",))],
        [Phase("kill", BRIEF, victim), back],
        [Phase("kill", DETECTION, victim), back],
        [Phase("kill", BRIEF, victim), Phase("force_leave", DETECTION), back],
        [Phase("kill", DETECTION, majority), back],
        [Phase("pause", BRIEF, victim), Phase("resume", RECOVERY)],
        [Phase("pause", DETECTION, victim), Phase("resume", RECOVERY)],
        [Phase("leave", BRIEF, victim), back],
        [Phase("force_leave", RECOVERY, victim)],
    ]


def generate(seed):
    """Return a sequence of two episodes. Consecutive seeds start with different ones."""
    rng = random.Random(seed)
    servers = rng.choice([3, 3, 5])
    first, second = (_episodes(rng.choice(["leader", "follower"]), servers) for _ in range(2))
    return Sequence(servers, [*first[seed % len(first)], *rng.choice(second)])
