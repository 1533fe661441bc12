"""Search runs on Raft servers with client operations."""

from pathlib import Path

from swimnomad.features.servers.history import AccessKind, KeyAccess
from swimnomad.scenario.files.loader import load_scenario
from swimnomad.tools.engines.local import SerialEngine
from swimnomad.tools.explore.search import search
from swimnomad.tools.explore.trial import LINEARIZABLE, unexplained

BASE = Path(__file__).resolve().parents[3] / "scenarios" / "explore-servers.yaml"


def test_read_of_an_unwritten_value_violates_linearizability() -> None:
    written = KeyAccess("a", "key", AccessKind.WRITE, "one", 0.0, 1.0)
    assert unexplained([written, KeyAccess("b", "key", AccessKind.READ, "one", 2.0, 3.0)]) is None
    failure = unexplained([written, KeyAccess("b", "key", AccessKind.READ, "two", 2.0, 3.0)])
    assert failure is not None
    assert failure.invariant == LINEARIZABLE


def test_raft_invariants_survive_random_faults() -> None:
    report = search(load_scenario(BASE), runs=1, seed=1, engine=SerialEngine())
    assert report.runs == 1
    assert not report.found
    assert report.cut_short == 0
