"""Seeds of the random searches: fixed by default, and fresh under `make fuzz`.

A random search is a Hypothesis test, or a test with `@pytest.mark.seeds(COUNT)`, which runs once
for each of that many values of its `seed` argument. It must pass with any seed.
"""

import random
import shlex
import sys
import time

import pytest
from hypothesis import HealthCheck, settings
from hypothesis.internal.conjecture import providers

# Hypothesis would parse every imported module for constants to use in examples. That costs each
# worker five seconds, and makes the examples depend on unrelated code. There is no setting for it.
providers.is_local_module_file = lambda _path: False

# Disable time limits, which are flaky under load. The benchmarks cover performance.
settings.register_profile(
    "swimnomad", deadline=None, derandomize=True, suppress_health_check=[HealthCheck.too_slow]
)
settings.load_profile("swimnomad")
# Without a database, the seed alone determines the examples.
settings.register_profile("fuzz", derandomize=False, database=None)
# For `make test-properties`, which also fixes the random seed.
settings.register_profile("deep", settings.get_profile("fuzz"), max_examples=300)
settings.register_profile("verdicts", settings.get_profile("fuzz"), max_examples=2000)


def pytest_addoption(parser):
    parser.addoption("--fuzz-seed", type=int, help="Run only the random searches, with this seed.")
    parser.addoption("--fuzz-until", type=float, help="Start no test after this Unix time.")


@pytest.hookimpl(tryfirst=True)  # Hypothesis reads its options in the same hook.
def pytest_configure(config):
    config.addinivalue_line("markers", "seeds(count, step=1): a random search; see tests/seeds.py")
    if config.option.fuzz_seed is not None:
        config.option.hypothesis_profile = "fuzz"
        config.option.hypothesis_seed = config.option.fuzz_seed


def pytest_generate_tests(metafunc):
    if mark := metafunc.definition.get_closest_marker("seeds"):
        first = metafunc.config.option.fuzz_seed or 0
        (count,), step = mark.args, mark.kwargs.get("step", 1)
        metafunc.parametrize("seed", range(first, first + count * step, step))


def is_search(item):
    return any(mark.name in ("hypothesis", "seeds") for mark in item.iter_markers())


@pytest.hookimpl(wrapper=True)
def pytest_collection_modifyitems(config, items):
    """Select the searches, and shuffle them so that a short run does not always skip the same."""
    yield
    if config.option.fuzz_seed is not None:
        config.hook.pytest_deselected(items=[item for item in items if not is_search(item)])
        items[:] = filter(is_search, items)
        random.Random(config.option.fuzz_seed).shuffle(items)


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item):
    deadline = item.config.option.fuzz_until
    if deadline is not None and time.time() > deadline:
        pytest.skip("time limit reached")


def pytest_terminal_summary(terminalreporter, config):
    seed, stats = config.option.fuzz_seed, terminalreporter.stats
    failed = [*stats.get("failed", ()), *stats.get("error", ())]
    if seed is not None and failed:
        terminalreporter.section("to repeat a failure")
        for report in failed:
            command = [sys.executable, "-m", "pytest", report.nodeid, f"--fuzz-seed={seed}"]
            terminalreporter.line(shlex.join(command))
