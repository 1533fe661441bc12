"""Shared test configuration."""

import gc
import importlib
import inspect
import os
import sys
import zlib
from contextlib import suppress
from pathlib import Path

import pytest

from tests.loopback import stay_on_loopback
from tests.steady_clock import run_steadily

pytest_plugins = [
    "tests.needs",
    "tests.seeds",
    "tests.signals",
    "tests.stages",
    "tests.model_loops",
]

stay_on_loopback()


@pytest.hookimpl(tryfirst=True)
def pytest_collection(session: pytest.Session) -> None:
    """Stagger test file imports across pytest-xdist workers.

    Every worker imports all test files, which must be compiled on the first run. Starting
    with different files lets the workers share that work through the bytecode cache.
    """
    gc.disable()  # Importing the tests creates many objects, but almost no garbage.
    worker = getattr(session.config, "workerinput", None)
    if worker is None:
        return
    number, count = int(worker["workerid"].removeprefix("gw")), worker["workercount"]
    root = session.config.rootpath
    for argument in session.config.args:
        folder = session.config.invocation_params.dir / argument
        for path in sorted(folder.rglob("test_*.py"))[number::count]:
            # Collection reports import errors later.
            with suppress(Exception, pytest.skip.Exception):
                importlib.import_module(".".join(path.relative_to(root).with_suffix("").parts))


def pytest_itemcollected(item: pytest.Item) -> None:
    """Run async tests on a `SteadyClock`, unless they are marked `real_clock`."""
    is_steady = not item.get_closest_marker("real_clock")
    if is_steady and inspect.iscoroutinefunction(getattr(item, "obj", None)):
        item.add_marker(pytest.mark.trio(run=run_steadily))


@pytest.fixture
def python_with_httpx(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let a scenario's command `python` be this interpreter, with its packages."""
    monkeypatch.setenv("PATH", str(Path(sys.executable).parent), prepend=os.pathsep)


@pytest.fixture
def steady_threads(monkeypatch: pytest.MonkeyPatch) -> None:
    """Use a `SteadyClock` in the threads of `running_cluster` and `swimnomad.join`."""
    monkeypatch.setattr("trio.run", run_steadily)


@pytest.hookimpl(specname="pytest_collection_modifyitems", trylast=True)
def pytest_balance_workers(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Order the tests so that pytest-xdist workers keep the CPUs busy until the end.

    Each worker starts with an equal slice of the list, and the long tests are spread over the
    starts of these slices. Files are shuffled in a fixed order, because tests that wait for timers
    are concentrated in a few directories.
    """
    if not hasattr(config, "workerinput"):
        return
    total, workers = len(items), config.workerinput["workercount"]
    items.sort(key=lambda item: zlib.crc32(item.nodeid.partition("::")[0].encode()))
    long = [item for item in items if item.get_closest_marker("long")]
    items[:] = [item for item in items if not item.get_closest_marker("long")]
    for worker in range(workers):
        start = worker * total // workers
        items[start:start] = long[worker::workers]


def pytest_collection_finish() -> None:
    """Call gc.freeze() on collected tests, which otherwise add 0.2 s to each GC pass."""
    gc.freeze()
    gc.set_threshold(50_000, 50, 100)  # As in agents, full collections are very rare.
    gc.enable()


def pytest_sessionfinish() -> None:
    """Collect garbage once, so that pytest's five GC passes on exit have nothing to scan."""
    gc.collect()
    gc.freeze()
