"""The work for one seed. It is not in `__main__`, which a worker process does not import."""

from reproduce.diagnosis.incidents import simulate
from reproduce.diagnosis.scoring import Diagnosed, diagnose
from reproduce.diagnosis.varied import varied


def diagnose_seed(seed: int) -> Diagnosed:
    """Simulate and diagnose one incident."""
    return diagnose(simulate(seed))


def diagnose_varied(seed: int) -> dict[str, list[Diagnosed]]:
    """Diagnose one incident from each selection of its logs, and return the results by view."""
    return {view: list(map(diagnose, incidents)) for view, incidents in varied(seed).items()}
