"""The differences from Nomad that docs/reference/nomad-api.md lists, and the search for others."""

from functools import cache

from tests.interop.lifecycle.answers import play
from tests.interop.lifecycle.comparison import differences

NOMAD = {"on": "hosts", "program": "nomad", "product": "nomad"}
AGENTS = {"on": "live", "profile": "nomad"}
SEEDS_MIN, SEEDS_MAX = 3, 30


def is_listed(difference):
    """Return whether Nomad's leader has only taken longer to bring a server up to date."""
    is_return = difference.action in ("restart", "resume")
    is_health = difference.question == "/v1/operator/autopilot/health"
    is_unhealthy = difference.answer.startswith("429")
    return is_return and is_health and difference.kind == ("extra" if is_unhealthy else "late")


@cache
def simulated(number, seed):
    return play(number, product="nomad", seed=seed)


def unlisted_differences(number, run, recorded=()):
    """Return how a run differs from the simulator and from recordings.

    A rare time gets more seeds in which to appear.
    """
    for count in range(SEEDS_MIN, SEEDS_MAX + 1):
        others = [*recorded, *(simulated(number, seed) for seed in range(count))]
        if not (found := [one for one in differences(number, run, others) if not is_listed(one)]):
            break
    return found
