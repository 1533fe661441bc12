"""The suite in examples/watcher runs unchanged on Compose."""

import pytest

from tests.testing.test_watcher_example import BUGS, EXAMPLE, run_suite

pytestmark = [pytest.mark.containers, pytest.mark.needs("engine")]


def test_suite_passes_on_compose():
    options = "--on", "compose", "-p", "no:cacheprovider", "-c", "/dev/null", "--rootdir", "."
    assert f"{len(BUGS)} passed" in run_suite(EXAMPLE, *options)
