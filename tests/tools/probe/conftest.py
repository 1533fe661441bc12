import pytest

from swimnomad.tools.probe.request import KEY_VARIABLE
from tests.tools.probe.fake_cluster import FakeCluster


@pytest.fixture(autouse=True)
def _no_key_in_the_environment(monkeypatch):
    monkeypatch.delenv(KEY_VARIABLE, raising=False)


@pytest.fixture
def cluster(monkeypatch):
    return FakeCluster(monkeypatch).grow(5)
