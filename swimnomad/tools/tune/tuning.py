"""The entry point of `tune`, for the command line and for Python."""

from collections.abc import Callable
from time import monotonic  # noqa: TID251 - only for the time limit

from swimnomad.errors import OperationError
from swimnomad.tools.engines import Engine
from swimnomad.tools.sweep.store import RunStore
from swimnomad.tools.tune.advice import Advice, advice_of
from swimnomad.tools.tune.limits import check_possible
from swimnomad.tools.tune.search import SettingsSearch, TuneProgress
from swimnomad.tools.tune.targets import Targets

TIME_LIMIT = 600.0
"""Default time limit of a search, in seconds."""


def find_settings(
    targets: Targets,
    engine: Engine,
    store: RunStore | None = None,
    *,
    seed: int = 1,
    on: str = "auto",
    time_limit: float = TIME_LIMIT,
    on_progress: Callable[[TuneProgress], None] = lambda progress: None,
) -> Advice:
    """Evaluate the current settings and, if they miss a target, search for better ones.

    A `KeyboardInterrupt` or the time limit ends the search with the best result so far.

    Args:
        targets: The product, its network and the targets; see `targets.read_targets`.
        engine: Executes the runs.
        store: Cache of results, shared between searches.
        seed: Random seed.
        on: `sim`, `model` or `auto`; see `trials.choose_simulator`.
        time_limit: Seconds of wall-clock time.
        on_progress: Called after each run.

    Raises:
        UsageError: If no settings can meet the targets, or the simulator cannot run the cluster.
        OperationError: If the search was stopped before the current settings were evaluated.
    """
    check_possible(targets)
    start = monotonic()
    search = SettingsSearch(
        targets,
        engine,
        store,
        seed=seed,
        on=on,
        used=lambda: (monotonic() - start) / time_limit,
        on_progress=on_progress,
    )
    search.run()
    if not search.current.is_usable:
        remedy = "; raise the time limit" if search.state == "time is over" else ""
        text = f"stopped before any result was available{remedy}"
        raise OperationError(text, may_have_happened=False)
    return advice_of(search)
