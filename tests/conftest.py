"""Settings that all tests share."""

from __future__ import annotations

import gc
import importlib
import signal
from contextlib import suppress

import pytest
from hypothesis import HealthCheck, settings

from tests.loopback import stay_on_loopback
from tests.needs import (  # noqa: F401 - pytest finds hooks by their names
    pytest_addoption,
    pytest_collection_modifyitems,
    pytest_runtest_setup,
)

stay_on_loopback()

# A busy machine is no failure: how long an example takes is measured by the benchmarks.
settings.register_profile("swimnomad", deadline=None)
settings.load_profile("swimnomad")
# For `make test-properties`, which also fixes the random seed.
settings.register_profile(
    "deep",
    deadline=None,
    max_examples=300,
    derandomize=False,
    database=None,
    suppress_health_check=[HealthCheck.too_slow],
)

# Who runs tests in the background of a script has them ignore Ctrl-C, and so would all programs
# that the tests start and interrupt.
if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
    signal.signal(signal.SIGINT, signal.default_int_handler)


@pytest.hookimpl(tryfirst=True)
def pytest_collection(session: pytest.Session) -> None:
    """Let each worker of pytest-xdist begin with other files.

    All of them import all files. On a first run that means compiling, which takes longer than all
    else before the first test; what one has compiled the others read from its cache.
    """
    worker = getattr(session.config, "workerinput", None)
    if worker is None:
        return
    number, count = int(worker["workerid"].removeprefix("gw")), worker["workercount"]
    root = session.config.rootpath
    for argument in session.config.args:
        folder = session.config.invocation_params.dir / argument
        for path in sorted(folder.rglob("test_*.py"))[number::count]:
            # Collecting reports what cannot be imported.
            with suppress(Exception, pytest.skip.Exception):
                importlib.import_module(".".join(path.relative_to(root).with_suffix("").parts))


@pytest.hookimpl(specname="pytest_collection_modifyitems")
def pytest_begin_with_long_tests(items: list[pytest.Item]) -> None:
    """No worker shall wait half a minute for a test that another one has begun last."""
    items.sort(key=lambda item: item.get_closest_marker("long") is None)


def pytest_collection_finish() -> None:
    """Thousands of tests stay until the end; looking for garbage among them takes 0.2 s a time."""
    gc.freeze()
    gc.set_threshold(50_000, 50, 100)  # what agents have
