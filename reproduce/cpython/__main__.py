"""Compare CPython's tests on `sim` and on Linux: `python -m reproduce.cpython [MODULE ...]`.

It needs the `hosts` backend, and a Python that was installed with its `test` package.
"""

import json
import sys
from collections import Counter
from collections.abc import Iterable, Sequence
from importlib.util import find_spec
from pathlib import Path
from tempfile import TemporaryDirectory

from reproduce.cpython import program
from reproduce.cpython.program import PASSED, SKIPPED, STARTED, add_outcome, read_outcomes
from swimnomad.scenario.run import run_file

_ASYNCIO = ("events", "server", "sock_lowlevel", "streams", "timeouts", "waitfor")
MODULES = (
    *(f"test.test_{name}" for name in ("socket", "select", "selectors", "poll", "epoll")),
    *(f"test.test_{name}" for name in ("threading", "queue")),
    *(f"test.test_asyncio.test_{name}" for name in _ASYNCIO),
)
SAME, REFUSED, DIFFERENT = "same", "refused", "different"


def outcomes_on(backend: str, module: str, skipped: Iterable[str] = ()) -> dict[str, str]:
    """Return the outcome of each test. After one that ends the run, a new run continues."""
    with TemporaryDirectory() as directory:
        path, scenario = Path(directory, "outcomes"), Path(directory, "tests.yaml")
        keys = {"command": [sys.executable, program.__file__, module, str(path)], "test": True}
        scenario.write_text(json.dumps({"cluster": {"nodes": 1, "program": keys}}))
        path.touch()
        for test in skipped:
            add_outcome(path, test, SKIPPED)
        while True:
            known = len(read_outcomes(path))
            result = run_file(scenario, on=backend, allow_commands=True)
            outcomes = read_outcomes(path)
            if result.passed:
                return outcomes
            reason = result.app_errors[0].error if result.app_errors else "it did not finish"
            if len(outcomes) == known:
                sys.exit(f"cannot run {module} on {backend}: {reason}")
            test, outcome = outcomes.popitem()
            if outcome == STARTED or _is_refusal(reason):
                add_outcome(path, test, reason)


def _is_refusal(outcome: str) -> bool:
    return "not simulated" in outcome


def compare(module: str) -> Counter[str]:
    """Print the tests that pass only on Linux, and return the number of each kind."""
    simulated = outcomes_on("sim", module)
    refused = [test for test, outcome in simulated.items() if _is_refusal(outcome)]
    counts = Counter({REFUSED: len(refused)})
    for test, outcome in outcomes_on("hosts", module, refused).items():
        if outcome == PASSED and simulated[test] == PASSED:
            counts[SAME] += 1
        elif outcome == PASSED:
            counts[DIFFERENT] += 1
            print(f"  {test.removeprefix(module + '.')}: {simulated[test]:.120}")
    return counts


def _summary(counts: Counter[str]) -> str:
    return ", ".join(f"{counts[kind]} {kind}" for kind in (SAME, REFUSED, DIFFERENT))


def main(modules: Sequence[str]) -> None:
    if not (find_spec("test") and find_spec("test.test_socket")):
        sys.exit("this Python lacks its tests; on Debian, install libpython3-testsuite")
    total = Counter[str]()
    for module in modules:
        total += (counts := compare(module))
        print(f"{module}: {_summary(counts)}", flush=True)
    print(f"Python {sys.version.split()[0]}: {_summary(total)}")


if __name__ == "__main__":
    main(sys.argv[1:] or MODULES)
