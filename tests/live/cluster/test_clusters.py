"""Finding clusters by their state directories. No process is started."""

from pathlib import Path

import pytest

from swimnomad.errors import ClusterRefusal, UsageError
from swimnomad.live.cluster import registry as clusters
from swimnomad.live.cluster.spec import ClusterSpec, plan_nodes
from swimnomad.live.cluster.state import STATE_VERSION, ClusterState, read_state, write_state

pytestmark = pytest.mark.live

A, B = "127.0.131.1", "127.0.132.1"


@pytest.fixture(autouse=True)
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    return tmp_path / "swimnomad"


def remember_stopped(directory: Path, base: str) -> None:
    """Write the state of a cluster whose agents have all exited, as after a reboot."""
    nodes = tuple(plan_nodes(ClusterSpec(3, base=base), directory / "nodes").values())
    write_state(directory, ClusterState(STATE_VERSION, "local", nodes))


def test_stopped_cluster_is_ignored_when_another_is_running(home: Path) -> None:
    remember_stopped(home / "cluster", A)
    assert clusters.base_of(clusters.find()) == A
    reserved = clusters._reserve(ClusterSpec(2, base=B))
    assert reserved == home / "clusters" / B
    assert clusters.base_of(clusters.find()) == B  # owned by this process
    assert clusters.base_of(clusters.find(A)) == A


def test_new_cluster_reuses_stopped_cluster_addresses(home: Path) -> None:
    remember_stopped(home / "clusters" / A, A)
    remember_stopped(home / "clusters" / B, B)
    assert clusters._reserve(ClusterSpec(2, base="127.0.131.3")) == home / "cluster"
    assert not (home / "clusters" / A).exists()
    assert read_state(home / "clusters" / B) is not None


def test_name_is_required_with_multiple_stopped_clusters(home: Path) -> None:
    remember_stopped(home / "cluster", B)
    remember_stopped(home / "clusters" / A, A)
    with pytest.raises(ClusterRefusal) as caught:
        clusters.find()
    listed = f"{A} (stopped), {B} (stopped)"
    assert str(caught.value) == f"there are 2 clusters, at {listed}: select one with --base"


def test_addresses_stay_reserved_while_cluster_starts() -> None:
    clusters._reserve(ClusterSpec(2, base=A))
    with pytest.raises(
        ClusterRefusal, match=r"127\.0\.131\.2 overlaps .* with --base 127\.0\.1\.1"
    ):
        clusters._reserve(ClusterSpec(1, base="127.0.131.2"))


@pytest.mark.parametrize(
    ("changes", "why"),
    [
        ({"count": 0}, "1 to 250 nodes, got 0"),
        ({"clients": 249, "elects": True}, "1 to 250 nodes, got 2 and 249 clients"),
        ({"clients": 1}, "client nodes require Raft leader election to be enabled"),
    ],
)
def test_invalid_cluster_spec_is_rejected(changes: dict, why: str, home: Path) -> None:
    with pytest.raises(UsageError, match=why):
        clusters._reserve(ClusterSpec(**{"count": 2, "base": A, **changes}))
    assert not home.exists()


def test_clients_are_planned_after_servers(tmp_path: Path) -> None:
    nodes = plan_nodes(ClusterSpec(2, base=A, elects=True, clients=2), tmp_path)
    assert {name: node.place.host for name, node in nodes.items()} == {
        "s1": A,
        "s2": "127.0.131.2",
        "c1": "127.0.131.3",
        "c2": "127.0.131.4",
    }
