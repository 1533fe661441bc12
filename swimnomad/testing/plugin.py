"""A cluster as a fixture of pytest.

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
    """Make the marker known."""
    text = f"{_MARKER}(count=3, **options): the cluster, with the arguments of running_cluster"
    config.addinivalue_line("markers", text)


@pytest.fixture
def nomad_cluster(request: pytest.FixtureRequest) -> Iterator[RunningCluster]:
    """Three servers with a leader, for one test; its marker `nomad_cluster` wants another one.

    The marker takes what `swimnomad.testing.running_cluster` takes.
    """
    marker = request.node.get_closest_marker(_MARKER)
    arguments, options = (marker.args, marker.kwargs) if marker else ((), {})
    with running_cluster(*arguments, **options) as cluster:
        yield cluster
