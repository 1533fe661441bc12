"""Each invariant on variations of the answers of healthy real clusters."""

import pytest
from msgspec.structs import replace

from swimnomad.clusters.state.links import LinkChecker
from swimnomad.clusters.state.reader import StateReader
from swimnomad.products.catalog import BY_NAME
from swimnomad.products.state.views import Autopilot, NodeView, Reading
from swimnomad.tools.diagnose.descriptions import verdict_text
from swimnomad.tools.diagnose.state.assessment import assess
from swimnomad.tools.diagnose.state.stopping import safety_of
from tests.tools.diagnose.state.saved import edited, edited_state, saved

CONSUL, DSKIT = "consul-healthy", "dskit-healthy"
VIEWS = saved(CONSUL).readings[-1].views
(LEADER,) = (view for view in VIEWS if view.raft and view.raft.is_leader)
FIRST, SECOND = sorted(view.name for view in VIEWS if view.raft and view is not LEADER)


def on(name, edit):
    return lambda view: edit(view) if view.name == name else view


def followers_list_each_other_as_failed(view):
    other = {FIRST: SECOND, SECOND: FIRST}.get(view.name)
    members = (replace(m, status="failed") if m.name == other else m for m in view.members)
    return replace(view, members=tuple(members))


def followers_do_not_vote(view):
    peers = (replace(peer, is_voter=peer.id == LEADER.id) for peer in view.peers or ())
    return replace(view, peers=tuple(peers)) if view.peers else view


def catalog_has_an_old_id(view):
    catalog = (replace(node, id="old") if node.name == "c7" else node for node in view.catalog)
    return replace(view, catalog=tuple(catalog))


def autopilot_blames_itself(view):
    return replace(view, autopilot=Autopilot(0, {view.raft_address: 1.0}))


@pytest.mark.parametrize(
    ("edit", "invariant", "summary"),
    [
        (
            followers_list_each_other_as_failed,
            "membership",
            f"{FIRST} and {SECOND} do not reach each other",
        ),
        (
            on(FIRST, lambda view: replace(view, receives_gossip=False)),
            "membership",
            f"{FIRST} sends gossip but receives none",
        ),
        (
            on(FIRST, lambda view: replace(view, peers=view.peers[1:])),
            "configuration",
            f"{FIRST} has another Raft configuration",
        ),
        (
            followers_do_not_vote,
            "voters",
            f"{FIRST} and {SECOND} do not vote, so the cluster tolerates no failure",
        ),
        (
            on(FIRST, lambda view: replace(view, reaches_leader=False)),
            "leader",
            f"{FIRST} cannot forward requests to the leader",
        ),
        (
            on(FIRST, lambda view: replace(view, history=(*view.history[1:], "theirs"))),
            "history",
            "The servers follow one leader, but hold different data",
        ),
        (on(LEADER.name, catalog_has_an_old_id), "identity", "c7 has another ID or address"),
        (
            lambda view: replace(view, bootstrap_expect=5),
            "declaration",
            "The cluster has only 3 of the 5 voters",
        ),
        (on(LEADER.name, autopilot_blames_itself), "own-health", "Autopilot calls"),
    ],
)
def test_violation_is_one_finding_in_the_first_line(edit, invariant, summary):
    assessment = edited(CONSUL, edit)
    assert verdict_text(assessment).startswith(f"Degraded. {summary}")
    assert len(assessment.findings) == 1
    assert [one.name for one in assessment.invariants if one.status == "violated"] == [invariant]


@pytest.mark.parametrize(
    ("name", "node", "field", "invariant"),
    [
        (CONSUL, FIRST, "history", "history"),
        (CONSUL, FIRST, "reaches_leader", "leader service"),
        (CONSUL, FIRST, "members", "membership"),
        (CONSUL, FIRST, "receives_gossip", "membership"),
        (CONSUL, FIRST, "wan_join", "declaration"),
        (CONSUL, LEADER.name, "catalog", "identity"),
        (CONSUL, LEADER.name, "autopilot", "own-health"),
        (DSKIT, None, "replication_factor", "rings"),
        (DSKIT, None, "ring_entries", "rings"),
    ],
)
def test_missing_data_makes_the_verdict_unknown(name, node, field, invariant):
    def remove(view):
        return replace(view, **{field: None}) if node in (None, view.name) else view

    assessment = edited(name, remove)
    assert (assessment.verdict, assessment.findings) == ("unknown", ())
    assert [
        one.name for one in assessment.invariants if one.status != "passed"
    ] == invariant.split()


def with_terms(*terms):
    state = saved(CONSUL)
    last = state.readings[-1]

    def in_term(view, term):
        return replace(view, raft=replace(view.raft, term=term)) if view.raft else view

    readings = (
        Reading(last.time + second, tuple(in_term(view, term) for view in last.views))
        for second, term in enumerate(terms)
    )
    return assess(replace(state, readings=tuple(readings)))


def test_new_term_in_every_reading_is_a_finding_and_one_election_is_unknown():
    assert "changed in every reading" in verdict_text(with_terms(2, 7, 12, 17))
    assert with_terms(2, 7, 12, 17).verdict == "degraded"
    assert with_terms(2, 3, 3, 3).verdict == "unknown"
    assert with_terms(3, 3, 3, 3).verdict == "healthy"


@pytest.mark.parametrize("host", ["10.77.0.9", "other"])
def test_given_address_that_is_silent_is_a_finding(host):
    state = saved(CONSUL)
    silent = NodeView(url=f"http://{host}:8500", name=host, host=host, contact="silent")
    readings = (replace(one, views=(*one.views, silent)) for one in state.readings)
    assessment = assess(replace(state, readings=tuple(readings)))
    assert (assessment.verdict, assessment.findings[0].cause) == ("degraded", "unresponsive")


def test_broken_tunnel_to_a_dead_voter_is_not_a_second_finding():
    state = saved("consul-dead-voter")
    tunnel = NodeView(
        url="http://127.0.0.1:8503", name="tunnel", host="127.0.0.1", contact="silent"
    )
    readings = (replace(one, views=(*one.views, tunnel)) for one in state.readings)
    findings = assess(replace(state, readings=tuple(readings))).findings
    assert [finding.cause for finding in findings] == ["dead-voter"]


def test_dead_voter_gets_a_repair_at_once_if_autopilot_cannot_say_since_when():
    def plan_for_four(view):
        return replace(view, bootstrap_expect=4, autopilot=view.autopilot and Autopilot(0, {}))

    (recent,) = edited("consul-dead-voter", plan_for_four).findings
    (untimed,) = edited(
        "consul-dead-voter", lambda v: replace(plan_for_four(v), autopilot=None)
    ).findings
    assert (bool(recent.repairs), bool(untimed.repairs)) == (False, True)


def test_rings_other_than_the_ingesters_do_not_show_that_writes_fail():
    def only_compactors(view):
        entries = (replace(entry, ring="/compactor/ring") for entry in view.ring_entries)
        return replace(view, ring_entries=tuple(entries))

    assert edited(DSKIT, only_compactors).verdict == "unknown"


def test_nodes_behind_tunnels_are_healthy_although_dskit_does_not_name_them():
    def tunnel(view):
        port = 3100 + int(view.name[1])
        return replace(
            view, url=f"http://127.0.0.1:{port}", name=f"127.0.0.1:{port}", host="127.0.0.1"
        )

    assert edited(DSKIT, tunnel).verdict == "healthy"


async def test_leader_is_unsafe_to_stop_if_its_followers_list_each_other_as_failed():
    consul = BY_NAME["consul"]
    readings = edited_state(CONSUL, followers_list_each_other_as_failed).readings
    checker = LinkChecker(StateReader(consul, {}, finds_others=False))
    assert (await safety_of(consul, readings, LEADER.name, checker)).verdict == "unsafe"
