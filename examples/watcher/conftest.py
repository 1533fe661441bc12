"""Gives each test a cluster that behaves like Nomad's. `pytest --on compose` uses containers."""

import pytest

from swimnomad import Cluster


def pytest_addoption(parser):
    parser.addoption("--on", default="sim", help="Backend: sim, live or compose.")


@pytest.fixture
def cluster(request):
    """Three servers, which detect a crash after about 10 s instead of Nomad's 40 s."""
    on = request.config.getoption("--on")
    with Cluster(["s1", "s2", "s3"], raft=True, profile="nomad", scale=0.25, on=on) as cluster:
        yield cluster
