"""A pytest plugin that provides the `nomad_cluster` fixture.

pytest_plugins = ["swimnomad.testing.plugin"]  # in the topmost conftest.py

def test_my_tool_names_the_leader(nomad_cluster):
    assert my_tool(nomad_cluster.http_url()) == nomad_cluster.leader
"""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from swimnomad.testing.threaded import RunningCluster, running_cluster

_MARKER = "nomad_cluster"


def pytest_configure(config: pytest.Config) -> None:
    """Register the `nomad_cluster` marker."""
    text = f"{_MARKER}(count=3, **options): arguments to pass to running_cluster"
    config.addinivalue_line("markers", text)


@pytest.fixture
def nomad_cluster(request: pytest.FixtureRequest) -> Iterator[RunningCluster]:
    """Run three servers with an elected leader for the duration of one test.

    To customize it, add a `nomad_cluster` marker with the arguments of `running_cluster`.
    """
    marker = request.node.get_closest_marker(_MARKER)
    arguments, options = (marker.args, marker.kwargs) if marker else ((), {})
    with running_cluster(*arguments, **options) as cluster:
        yield cluster
