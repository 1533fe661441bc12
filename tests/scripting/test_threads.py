"""Calls from several threads run one after another, and closing a cluster interrupts them."""

import sys
import threading
from concurrent.futures import Future

import outcome
import pytest

from swimnomad import Cluster, steps
from swimnomad.errors import UsageError
from tests.containers.containers_support import wait_for
from tests.scripting.test_cluster import is_listening

LIMIT = 120


def in_thread(function, *arguments):
    """Start a call in a daemon thread, which cannot keep a failed test from ending."""
    future = Future()
    threading.Thread(
        target=lambda: future.set_result(outcome.capture(function, *arguments)), daemon=True
    ).start()
    return future


def result_of(future):
    return future.result(LIMIT).unwrap()


@pytest.fixture
def frequent_switches():
    interval = sys.getswitchinterval()
    sys.setswitchinterval(1e-5)
    yield
    sys.setswitchinterval(interval)


@pytest.mark.usefixtures("frequent_switches")
def test_simulated_nodes_answer_several_threads():
    cluster = Cluster(3, raft=True)

    def use(node):
        for _ in range(5):
            assert len(cluster.http(node).get("/v1/status/peers").json()) == 3
            with cluster.http(node).stream("GET", "/v1/regions") as response:
                assert b"global" in response.read()
            cluster.event("deploy")
            cluster.run("1s")
            assert len(cluster.members(node)) == 3

    start = cluster.now
    for future in [in_thread(use, node) for node in cluster.nodes]:
        result_of(future)
    assert len(cluster.events("step")) == 15
    assert cluster.now >= start + 15


def test_condition_can_wait_for_a_request_of_another_thread():
    cluster = Cluster(3, raft=True)
    get = cluster.http("s1").get
    assert cluster.run(until=lambda: result_of(in_thread(get, "/v1/regions")).is_success) < 1


@pytest.mark.live
@pytest.mark.slow
def test_leaving_the_block_interrupts_another_thread():
    with Cluster(2, on="live") as cluster:
        url = cluster.http("s1").base_url
        loop = [steps.kill("s1"), steps.restart("s1", after="4m")]
        call = in_thread(cluster.repeat, 1, loop)
        wait_for("the call has started", lambda: not is_listening(url))
    with pytest.raises(UsageError, match="the cluster was closed"):
        result_of(call)
    assert cluster.nodes["node-1"] == "killed"
