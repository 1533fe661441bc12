"""Proposes settings to try, by Optuna's estimator of good regions (TPE).

The space is small enough for Optuna to propose what was tried already. Such a proposal, or one that
a formula rules out, is moved step by step to a neighbour until it is new.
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
"""Choices after which Optuna no longer proposes at random."""
MOVES_MAX = 1000
GOALS = 4
"""Figures of each choice."""
WORST = 1e9
"""Stands for infinite and unknown figures, which Optuna does not take."""


class Proposer:
    """Learns of figures, and proposes what may have better ones.

    Args:
        seed: Decides on all proposals.
        is_possible: Whether settings are worth trying at all.
    """

    def __init__(self, seed: int, is_possible: Callable[[Timings], bool]) -> None:
        self._study = _study(seed)
        self._rng = random.Random(f"{seed}/proposer")
        self._is_possible = is_possible
        self._known: dict[Timings, None] = {}

    def learn(self, timings: Timings, goals: tuple[float, ...]) -> None:
        """Note the figures of settings; all should be small."""
        from optuna.trial import create_trial

        self._known[timings] = None
        places = {name: values.index(getattr(timings, name)) for name, values in CHOICES.items()}
        values = [min(one, WORST) if one == one else WORST for one in goals]
        self._study.add_trial(
            create_trial(params=places, distributions=_distributions(), values=values)
        )

    def propose(self, count: int) -> Iterator[Timings]:
        """So many new choices, or fewer if there are no more."""
        from optuna.trial import TrialState

        for _ in range(count):
            trial = self._study.ask(_distributions())
            places = dict(trial.params)
            self._study.tell(trial, state=TrialState.FAIL)  # `learn` adds what is really tried
            timings = self._moved(places)
            if timings is None:
                return
            self._known[timings] = None
            yield timings

    def _moved(self, places: dict[str, int]) -> Timings | None:
        """The proposal, or a possible choice near it that is new."""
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
        warnings.simplefilter("ignore")  # that parts of Optuna are called experimental
        sampler = optuna.samplers.TPESampler(seed=seed, n_startup_trials=STARTUP)
    return optuna.create_study(directions=["minimize"] * GOALS, sampler=sampler)


def _distributions() -> dict[str, BaseDistribution]:
    """Each setting by its place among the values there are."""
    from optuna.distributions import IntDistribution

    return {name: IntDistribution(0, len(values) - 1) for name, values in CHOICES.items()}
