"""The cache of sweep results."""

import sqlite3
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing
from itertools import count
from pathlib import Path

import pytest

from swimnomad.errors import UsageError
from swimnomad.scenario.launching.building import NO_JOURNAL
from swimnomad.scenario.results.result import Result
from swimnomad.scenario.run import run_scenario
from swimnomad.tools.batch.many import Job
from swimnomad.tools.engines.simulation_code import SIMULATION_PARTS
from swimnomad.tools.sweep import store as store_module
from swimnomad.tools.sweep.store import FILE_NAME, RunStore, scenario_digest
from swimnomad.tools.sweep.sweep import run_all
from tests.tools.sweep.sweep_support import CountingEngine, kill_one


def requests(first: int, last: int) -> list[Job]:
    scenario = kill_one()
    return [Job(scenario, seed) for seed in range(first, last + 1)]


def timeless(result: Result) -> dict[str, object]:
    fields = {name: getattr(result, name) for name in result.__struct_fields__}
    return {**fields, "wall_seconds": None}


def test_cached_result_equals_a_fresh_run(tmp_path: Path) -> None:
    with RunStore(tmp_path) as store:
        ((_, first),) = run_all(CountingEngine(), requests(7, 7), store)
    with RunStore(tmp_path) as store:
        engine = CountingEngine()
        ((_, second),) = run_all(engine, requests(7, 7), store)
    assert engine.seeds == []
    assert second == first
    assert timeless(second) == timeless(run_scenario(kill_one(), 7, NO_JOURNAL))


def test_only_uncached_runs_are_executed(tmp_path: Path) -> None:
    with RunStore(tmp_path) as store:
        list(run_all(CountingEngine(), requests(2, 3), store))
        engine = CountingEngine()
        found = dict(run_all(engine, requests(1, 5), store))
    assert engine.seeds == [1, 4, 5]
    assert {number: result.seed for number, result in found.items()} == dict(enumerate(range(1, 6)))


def test_requests_may_depend_on_earlier_results(tmp_path: Path) -> None:
    """Each job is generated only after the previous result, cached or not, is consumed."""
    seen: list[int] = []

    def endless() -> Iterator[Job]:
        scenario = kill_one()
        for number in count():
            assert len(seen) == number
            yield Job(scenario, number)

    with RunStore(tmp_path) as store:
        list(run_all(CountingEngine(), requests(2, 3), store))
        results = run_all(CountingEngine(), endless(), store)
        for _, result in results:
            seen.append(result.seed)
            if len(seen) == 5:
                results.close()
    assert seen == [0, 1, 2, 3, 4]


def test_cache_key_depends_on_settings_seed_and_code_version(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    scenario = kill_one(probe_interval="2s", gossip_nodes=2)
    with RunStore(tmp_path) as store:
        store.put(scenario, run_scenario(scenario, 1))
        assert store.get(scenario, 2) is None
        assert store.get(kill_one(probe_interval="3s", gossip_nodes=2), 1) is None
        renamed = store.get(kill_one("other", gossip_nodes=2, probe_interval="2000ms"), 1)
        assert renamed is not None
        assert renamed.scenario == "other"
    monkeypatch.setattr(store_module, "simulation_version", lambda: b"another program")
    with RunStore(tmp_path) as store:
        assert store.get(scenario, 1) is None


@pytest.mark.parametrize(
    ("damage", "warnings"), [("update runs set result = '{'", 0), ("drop table runs", 2)]
)
def test_runs_are_repeated_if_the_cache_is_damaged(tmp_path, damage, warnings):
    warned = []
    with RunStore(tmp_path, warned.append) as store:
        list(run_all(CountingEngine(), requests(1, 2), store))
        with closing(sqlite3.connect(store.path, isolation_level=None)) as other:
            other.execute(damage)
        engine = CountingEngine()
        list(run_all(engine, requests(1, 2), store))
    assert engine.seeds == [1, 2]
    assert len(warned) == warnings


def test_digest_ignores_the_scenario_name() -> None:
    assert scenario_digest(kill_one()) == scenario_digest(kill_one("other"))
    assert scenario_digest(kill_one()) != scenario_digest(kill_one(probe_interval="2s"))


def test_invalid_cache_file_is_rejected_and_left_intact(tmp_path: Path) -> None:
    file = tmp_path / FILE_NAME
    file.write_text("my own notes, which are longer than the header of a database would be" * 20)
    with pytest.raises(UsageError, match=r"runs\.sqlite as a cache: .*another directory"):
        RunStore(tmp_path)
    assert file.read_text().startswith("my own notes")
    with pytest.raises(UsageError, match=r"as a cache: (not a directory|file exists)"):
        RunStore(file)


@pytest.mark.slow
def test_simulation_version_covers_all_imported_modules() -> None:
    file = Path(__file__).parents[3] / "scenarios" / "kill-one.yaml"
    script = (
        "import sys; from swimnomad.scenario.run import run_file; from pathlib import Path;"
        f"run_file(Path({str(file)!r}));"
        "print(*[name for name in sys.modules if name.startswith('swimnomad.')])"
    )
    done = subprocess.run(
        [sys.executable, "-c", script], capture_output=True, text=True, check=True
    )
    names = [
        name.removeprefix("swimnomad.").replace(".", "/") + "/" for name in done.stdout.split()
    ]
    assert len(names) > 100
    # Parent packages contain only a docstring.
    for name in names:
        assert any(
            f"{part}/".startswith(name) or name.startswith(f"{part}/") for part in SIMULATION_PARTS
        )
