"""These tests need a Docker engine and the image: `make test-containers`, not `make test`."""

from __future__ import annotations

import pytest

from swimnomad.clusters.docker.engine import ContainerEngine


@pytest.fixture(scope="session", autouse=True)
def engine() -> ContainerEngine:
    """The Docker engine shared by these tests."""
    return ContainerEngine.find()
