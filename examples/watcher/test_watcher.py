"""The watcher's tests. They run unchanged on simulated nodes, on processes and in containers."""

from watcher import PAGE_AFTER, Watcher

from swimnomad import checks

DETECTED = 20
"""Seconds within which the servers mark a crashed one failed."""


def watch(cluster, origin=None):
    """Return a watcher on the cluster's clock, and the list of its pages."""
    clients, pages = [cluster.http(name, origin=origin) for name in ("s1", "s2", "s3")], []
    return Watcher(3, clients, pages.append, clock=lambda: cluster.now), pages


def poll(cluster, seconds, *watchers):
    """Let time pass, while the watchers poll once per second."""
    end = cluster.now + seconds
    while cluster.now < end:
        for watcher in watchers:
            watcher.poll()
        cluster.run("1s")


def test_crash_pages_once(cluster):
    watcher, pages = watch(cluster)
    cluster.kill("s3")
    poll(cluster, DETECTED + PAGE_AFTER + 5, watcher)
    assert pages == ["too few servers"]


def test_leave_of_a_spare_server_does_not_page(cluster):
    watcher, pages = watch(cluster)
    cluster.start("s4")
    cluster.run(until=checks.converged())
    cluster.leave("s4")
    poll(cluster, PAGE_AFTER + 5, watcher)
    assert pages == []


def test_flapping_server_does_not_page(cluster):
    watcher, pages = watch(cluster)
    name = cluster.node("follower").name
    for _ in range(2):
        cluster.pause(name)
        cluster.run(until=checks.detected())
        poll(cluster, 3, watcher)
        cluster.resume(name)
        poll(cluster, PAGE_AFTER, watcher)
    assert pages == []


def test_each_side_of_a_partition_pages_for_what_it_can_know(cluster):
    inside, pages_inside = watch(cluster, origin="s1")
    outside, pages_outside = watch(cluster, origin="s2")
    cluster.partition("s1")
    cluster.run(DETECTED)
    poll(cluster, PAGE_AFTER + 15, inside, outside)
    assert pages_inside == ["no leader in reach"]
    assert pages_outside == ["too few servers"]


def test_slow_api_does_not_page(cluster):
    watcher, pages = watch(cluster)
    cluster.api_fault(delay="1s")
    poll(cluster, PAGE_AFTER + 5, watcher)
    assert pages == []


def test_hanging_api_pages(cluster):
    watcher, pages = watch(cluster)
    cluster.api_fault(hang=True, duration="40s")
    poll(cluster, 35, watcher)
    assert pages == ["no leader in reach"]


def test_failing_api_of_some_servers_does_not_page(cluster):
    watcher, pages = watch(cluster)
    cluster.api_fault("s1", status=500)
    cluster.api_fault("s2", reset=True)
    poll(cluster, PAGE_AFTER + 5, watcher)
    assert pages == []
