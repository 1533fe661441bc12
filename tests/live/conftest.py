"""Fixtures that save CPU time and idle waiting in tests of agents."""

from collections.abc import Iterator
from functools import cache

import pytest
from starlette import routing

from swimnomad.nomad.requests import monitor

_compile_path = cache(routing.compile_path)


@pytest.fixture(scope="package", autouse=True)
def cached_route_patterns() -> Iterator[None]:
    """Parse each route pattern once; parsing is most of the cost of `create_app`."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(routing, "compile_path", _compile_path)
        yield


@pytest.fixture
def fast_monitors(monkeypatch: pytest.MonkeyPatch) -> None:
    """Make log monitors send batches, heartbeats and drop notices ten times as often."""
    for name in ("BATCH_TIME", "HEARTBEAT", "REPORT_INTERVAL"):
        monkeypatch.setattr(monitor, name, getattr(monitor, name) / 10)
