"""What was not read is unknown: hiding nodes or replies of a real state adds no claim."""

import random
import re

import pytest
from msgspec.structs import replace

from reproduce.repairs.trial import STATES
from swimnomad.products.state.views import Gap, NodeView
from swimnomad.tools.diagnose.descriptions import verdict_text
from swimnomad.tools.diagnose.state.assessment import assess
from swimnomad.tools.diagnose.state.wording import NOTHING_LOST
from tests.tools.diagnose.state.saved import edited, peers_files, reported, saved

SAMPLES = 6
DENIED = (Gap("/path", "status 403", "agent:read"),)


def address_only(view, **fields):
    known = {name: getattr(view, name) for name in ("url", "name", "host", "pool", "is_discovered")}
    return NodeView(**known, **fields)


WAYS = {
    "silent": lambda view: address_only(view, contact="silent", problem="cannot connect"),
    "denied": lambda view: address_only(view, gaps=DENIED),
    "no members": lambda view: replace(view, members=None, gaps=DENIED),
    "no records": lambda view: replace(
        view, catalog=None, clients=None, autopilot=None, gaps=DENIED
    ),
}
CLAIMS = {
    r"(?:has|have) no Raft data": lambda view: not view.peers,
    r"no Raft configuration": lambda view: not view.peers,
    r"knows? of no leader|no leader;": lambda view: not view.leader,
    r"[^.]*bootstrap_expect not set": lambda view: not view.bootstrap_expect,
    r"[^.]*(?:sees|has) 0 live": lambda view: not view.alive,
    r"runs as a client": lambda view: view.raft is None,
    r"is the only member": lambda view: len(view.alive) == 1,
    r"(?:is down|are down|(?:is|are) not running)": lambda view: False,
}
"""What the output may say after the name of a node, and when that is true of its real answers."""


def statements(assessment):
    yield verdict_text(assessment)
    for finding in assessment.findings:
        yield finding.summary
        yield from (f"{one.writer} {one.text}" for one in finding.observations)


def repairs(assessment):
    return [repair for finding in assessment.findings for repair in finding.repairs]


def check_hidden(name, full, hidden):
    views = {view.url: view for view in full.state.readings[-1].views}
    part = edited(name, lambda view: WAYS[hidden[view.url]](view) if view.url in hidden else view)
    texts = list(statements(part))
    for view in map(views.get, hidden):
        subject = rf"\b{re.escape(view.name)}(?:(?:,| and) [\w.-]+)* "
        for claim, is_true in CLAIMS.items():
            said = [text for text in texts if re.search(f"{subject}(?:{claim})", text)]
            namesakes = (other for other in views.values() if other.name == view.name)
            assert any(map(is_true, namesakes)) or not said, (hidden, said)
    if all(cluster.leader for cluster in full.clusters):
        assert not any("There is no leader" in text for text in texts), (hidden, texts[0])
    if part.is_healthy and not full.is_healthy:
        assert all(views[url].name in " ".join(part.blind_spots) for url in hidden), hidden
    risky = {(one.premises, one.steps) for one in repairs(full) if NOTHING_LOST not in one.risk}
    for repair in repairs(part):
        assert NOTHING_LOST not in repair.risk or (repair.premises, repair.steps) not in risky, (
            hidden
        )


@pytest.mark.long
@pytest.mark.parametrize("name", STATES)
def test_hidden_nodes_and_replies_add_no_false_claim(name):
    full, rng = assess(saved(name)), random.Random(name)
    urls = [view.url for view in full.state.readings[-1].views if view.has_answered]
    for url in urls:  # The usual case: only the local agent answers.
        check_hidden(name, full, {other: "silent" for other in urls if other != url})
    for _ in range(SAMPLES):
        chosen = rng.sample(urls, rng.randint(1, len(urls)))
        check_hidden(name, full, {url: rng.choice(list(WAYS)) for url in chosen})


def test_unread_servers_are_not_called_empty():
    (finding,) = reported("unread-servers").findings
    assert finding.nodes == ("n4",)
    assert "n1, n2 and n3 could not be read" in finding.summary
    assert "ssh -L" in " ".join(finding.advice)


def test_loss_is_unknown_without_the_volumes():
    risks = [repair.risk for repair in repairs(reported("unknown-volumes"))]
    assert len(risks) == 3
    assert all("is unknown" in risk for risk in risks)


def test_killed_server_that_is_still_listed_as_alive_is_started_too():
    (finding,) = reported("readme-example").findings
    assert "s2 and s3 do not respond" in finding.summary
    steps = [(step.action, step.node) for step in finding.repairs[0].steps]
    assert steps == [("start", "s2"), ("start", "s3")]


def test_hung_server_prevents_peers_json_and_gets_a_next_step():
    (finding,) = reported("consul-hung-beside-clone").findings
    assert not peers_files(finding)
    advice = " ".join(finding.advice)
    assert "Run this command again. If n1 still hangs then, resume it, or restart" in advice
    assert "A restart does not help" not in advice
