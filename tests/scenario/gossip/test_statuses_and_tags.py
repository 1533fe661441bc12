"""Results and the check `status` show `leaving` members, tags, and a pool that is split."""

import pytest

import swimnomad
from swimnomad.errors import UsageError
from tests.scenario.gossip.runs import converged, run, text_of

SET_ROLE = "at: 1s, tags: {target: node-2, set: {role: web}}"
HAS_ROLE = "status: {of: node-2, as: alive, tags: {role: web}}"


def test_status_waits_for_tags():
    result = run(converged(8), SET_ROLE, expect=[f"{HAS_ROLE}, within: 5s"])
    (check,) = result.checks
    assert check.passed
    assert "listed node-2 as alive with role=web" in check.measured
    assert 0 < result.tag_spread_s < 2
    assert "tag change reached all peers within" in text_of(result)


def test_tag_that_misses_a_peer_has_no_spread_time():
    result = run(
        converged(5), "at: 0.5s, partition: node-5", SET_ROLE, seconds=3, expect=[HAS_ROLE]
    )
    assert not result.passed
    assert result.checks[0].measured.startswith("node-5 lists node-2 with no role")
    assert result.tag_spread_s is None
    assert "a tag change of node-2 did not reach node-5" in text_of(result).lower()


@pytest.mark.parametrize("wanted", ["as: leaving", "as: alive, tags: {role: web}"])
def test_status_that_a_backend_cannot_see_is_refused(wanted):
    with pytest.raises(UsageError, match="observed only on sim"):
        run(converged(5), seconds=5, on="model", expect=[f"status: {{of: node-2, {wanted}}}"])


def test_status_sees_a_node_leaving_before_it_has_left():
    expect = [f"status: {{of: node-3, as: {seen}}}, within: 10s" for seen in ("leaving", "left")]
    result = run(converged(5), "at: 1s, leave: node-3", expect=expect)
    assert result.passed


def test_serf_agent_accepts_any_tags_up_to_serfs_limit():
    with swimnomad.Cluster(5, product="serf", start="converged") as cluster:
        assert cluster.members("node-1")[1].tags == {}
        cluster.tags("node-2", set={"role": "web"})
        cluster.tags("node-3", set={"s": "x" * 490})
        cluster.run("10s")
        for node in cluster.nodes:
            tags = [member.tags for member in cluster.members(node)]
            assert tags[1:3] == [{"role": "web"}, {"s": "x" * 490}]


def test_nomad_server_that_gives_up_its_role_is_rejected_with_the_reason():
    result = run(converged(3, "nomad"), SET_ROLE, seconds=120)
    assert "rejected-tags" in result.dropped_messages
    assert "a member's tags were rejected" in text_of(result)


def test_running_node_that_is_listed_as_leaving_is_not_converged():
    # The partition keeps node-5 from hearing of the intent, which it would refute.
    result = run(
        converged(5),
        "at: 1s, partition: node-5",
        "at: 1.1s, force-leave: {target: node-5, by: node-1}",
        seconds=3,
        expect=["converged: ", "status: {of: node-5, as: alive}"],
    )
    assert [check.passed for check in result.checks] == [False, False]
    assert all("node-5 as leaving" in check.measured for check in result.checks)
    assert "node-5 as leaving" in result.headline


def test_leaving_passes_a_check_that_allows_both_alive_and_left():
    result = run(
        converged(5),
        "at: 1s, force-leave: {target: node-5, by: node-1}",
        seconds=10,
        expect=[
            f"status: {{of: node-5, as: [{seen}]}}, always: true"
            for seen in ("alive, left", "alive")
        ],
    )
    assert [check.passed for check in result.checks] == [True, False]


@pytest.mark.slow
def test_nodes_that_are_stuck_leaving_after_a_mass_restart_are_in_the_headline():
    """Real Serf can get stuck like this: hashicorp/serf#662."""
    steps = "leave: ['node-[4-9]', 'node-??'], id: stop", "restart: of stop"
    runs = (
        run(converged(33), *steps, seconds=45, expect=["converged: "], seed=seed)
        for seed in range(1, 40)
    )
    stuck = next(result for result in runs if not result.passed)
    entries = stuck.checks[0].measured.partition(" as leaving")[0]
    assert f"{entries} as leaving" in stuck.headline
    assert stuck.convergence_s is None


def test_summary_says_that_the_pool_stayed_split_after_a_partition():
    # Heartbeats would occupy the TCP writers, so that the smaller side would split again.
    cluster = converged(5, "loki", "ring: 0")
    result = run(cluster, "at: 1s, partition: {side: 'node-[12]', for: 5m}", seconds=400)
    assert "the pool is split into 2 groups of 3 and 2 nodes" in text_of(result).lower()
