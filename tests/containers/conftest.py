"""Fixtures for the tests that are marked `needs("engine")`."""

import pytest

from swimnomad.clusters.docker.engine import ContainerEngine


@pytest.fixture(scope="session")
def engine() -> ContainerEngine:
    """The Docker engine shared by these tests."""
    return ContainerEngine.find()
