"""Runs those tests of a module that have no outcome yet: `program.py MODULE OUTCOMES`.

It appends two lines of JSON for each test, so that the caller knows which one ended the process.
"""

import json
import os
import re
import sys
import unittest
from collections.abc import Iterator
from importlib import import_module
from pathlib import Path
from unittest.mock import patch

STARTED, PASSED, SKIPPED = "started", "passed", "skipped"
_OTHER_SOCKETS = re.compile(r"[AP]F_(?!INET|UNSPEC)|IOCTL_VM|IPPROTO_(SCTP|UDPLITE)")


def read_outcomes(path: Path) -> dict[str, str]:
    return dict(map(json.loads, path.read_text().splitlines()))


def add_outcome(path: Path, test: str, outcome: str) -> None:
    with path.open("a") as file:
        print(json.dumps([test, outcome]), file=file)


def _cases(suite: unittest.TestSuite) -> Iterator[unittest.TestCase]:
    for test in suite:
        yield from _cases(test) if isinstance(test, unittest.TestSuite) else [test]


def _outcome_of(case: unittest.TestCase) -> str:
    result = unittest.TestResult()
    unittest.TestSuite([case]).run(result)
    for _, traceback in (*result.errors, *result.failures):
        return traceback.strip().splitlines()[-1]
    return SKIPPED if result.skipped else PASSED


def _load(module: str) -> unittest.TestSuite:
    """Import tests as on a system with only TCP and UDP. They probe for other kinds of sockets."""
    vars(import_module("test.support"))["use_resources"] = {}  # No test may use the internet.
    names = vars(import_module("socket"))
    with patch.dict(names):
        for name in list(filter(_OTHER_SOCKETS.match, names)):
            del names[name]
        return unittest.defaultTestLoader.loadTestsFromModule(import_module(module))


def main(module: str, path: Path) -> None:
    os.chdir(path.parent)
    suite = _load(module)
    known = read_outcomes(path)
    for case in _cases(suite):
        if case.id() not in known:
            add_outcome(path, case.id(), STARTED)
            add_outcome(path, case.id(), outcome := _outcome_of(case))
            if outcome not in (PASSED, SKIPPED):
                os._exit(1)  # It may have left threads or sockets behind.
    os._exit(0)


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]))
