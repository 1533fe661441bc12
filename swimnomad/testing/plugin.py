"""A pytest plugin that provides the `nomad_cluster` fixture. Pytest loads it automatically.

def test_my_tool_names_the_leader(nomad_cluster):
    assert my_tool(nomad_cluster.http_url()) == nomad_cluster.leader

This marker keeps pytest from warning if the module was imported before pytest started:
PYTEST_DONT_REWRITE
"""

from collections.abc import Iterator
from typing import TYPE_CHECKING

import pytest

from swimnomad import testing

__all__ = ["RunningCluster", "nomad_cluster", "pytest_configure", "running_cluster"]

_MARKER = "nomad_cluster"

if TYPE_CHECKING:
    from swimnomad.testing import RunningCluster, running_cluster
else:
    __getattr__ = testing.__getattr__  # The agent is imported only when a test asks for it.


def pytest_configure(config: pytest.Config) -> None:
    """Register the `nomad_cluster` marker."""
    text = f"{_MARKER}(count=3, **options): arguments to pass to running_cluster"
    config.addinivalue_line("markers", text)


@pytest.fixture
def nomad_cluster(request: pytest.FixtureRequest) -> Iterator[testing.RunningCluster]:
    """Run three servers with an elected leader for the duration of one test.

    To customize it, add a `nomad_cluster` marker with the arguments of `running_cluster`.
    """
    marker = request.node.get_closest_marker(_MARKER)
    arguments, options = (marker.args, marker.kwargs) if marker else ((), {})
    with testing.running_cluster(*arguments, **options) as cluster:
        yield cluster
