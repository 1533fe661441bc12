"""Propose candidate settings with Optuna's tree-structured Parzen estimator (TPE).

The search space is small, so Optuna often repeats itself. A duplicate or infeasible proposal is
moved by a random walk until it reaches a new, feasible candidate.
"""

from __future__ import annotations

import random
import warnings
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING

from swimnomad.tools.tune.timings import CHOICES, Timings, timings_from

if TYPE_CHECKING:
    from optuna import Study
    from optuna.distributions import BaseDistribution

STARTUP = 16
"""Number of random candidates before TPE takes over."""
MOVES_MAX = 1000
GOALS = 4
"""Number of objectives per candidate."""
WORST = 1e9
"""Substitute for infinity and NaN, which Optuna rejects."""


class Proposer:
    """A source of new candidates that learns from the results of earlier ones.

    Args:
        seed: Random seed.
        is_possible: Predicate that filters out infeasible settings.
    """

    def __init__(self, seed: int, is_possible: Callable[[Timings], bool]) -> None:
        self._study = _study(seed)
        self._rng = random.Random(f"{seed}/proposer")
        self._is_possible = is_possible
        self._known: dict[Timings, None] = {}

    def learn(self, timings: Timings, goals: tuple[float, ...]) -> None:
        """Record a candidate's objective values, all of which are minimized."""
        from optuna.trial import create_trial

        self._known[timings] = None
        places = {name: values.index(getattr(timings, name)) for name, values in CHOICES.items()}
        values = [min(one, WORST) if one == one else WORST for one in goals]
        self._study.add_trial(
            create_trial(params=places, distributions=_distributions(), values=values)
        )

    def propose(self, count: int) -> Iterator[Timings]:
        """Yield `count` new candidates, or fewer if the search space is exhausted."""
        from optuna.trial import TrialState

        for _ in range(count):
            trial = self._study.ask(_distributions())
            places = dict(trial.params)
            self._study.tell(trial, state=TrialState.FAIL)  # `learn` adds the actual candidate
            timings = self._moved(places)
            if timings is None:
                return
            self._known[timings] = None
            yield timings

    def _moved(self, places: dict[str, int]) -> Timings | None:
        """Return the proposal or a nearby candidate that is new and feasible, if one is found."""
        for _ in range(MOVES_MAX):
            timings = timings_from({name: CHOICES[name][place] for name, place in places.items()})
            if timings not in self._known and self._is_possible(timings):
                return timings
            name = self._rng.choice(list(CHOICES))
            moved = places[name] + self._rng.choice((-1, 1))
            places[name] = min(max(moved, 0), len(CHOICES[name]) - 1)
        return None


def _study(seed: int) -> Study:
    import optuna

    optuna.logging.set_verbosity(optuna.logging.WARNING)
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")  # Optuna warns about its experimental features
        sampler = optuna.samplers.TPESampler(seed=seed, n_startup_trials=STARTUP)
    return optuna.create_study(directions=["minimize"] * GOALS, sampler=sampler)


def _distributions() -> dict[str, BaseDistribution]:
    """Return the search space, with each setting encoded as an index into `CHOICES`."""
    from optuna.distributions import IntDistribution

    return {name: IntDistribution(0, len(values) - 1) for name, values in CHOICES.items()}
