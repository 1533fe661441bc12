"""The convergence property fails when a protocol rule is broken.

None of these bugs shows in a small cluster without faults.
"""

import pytest
import yaml
from hypothesis import Phase, given, seed, settings
from msgspec.structs import replace

from swimnomad.protocol.serf.joins import SerfJoins
from swimnomad.protocol.serf.membership import SerfMembership
from swimnomad.protocol.swim.membership import Membership
from swimnomad.protocol.swim.pushpull import Exchanger
from swimnomad.protocol.wire.messages import NodeState
from tests.properties.random_scenarios import scenarios
from tests.properties.test_convergence import DEEP_NODES_MAX, check_convergence, seeds


def never_reconnects(monkeypatch):
    """This bug needs a partition longer than the gossip-to-the-dead time."""
    monkeypatch.setattr(SerfJoins, "reconnect", lambda self, now: None)


def truncates_push_pull(monkeypatch):
    """This bug needs more than 16 nodes and an update that gossip failed to deliver."""
    merge = Exchanger._merge_records
    monkeypatch.setattr(
        Exchanger, "_merge_records", lambda self, records, peer: merge(self, records[:16], peer)
    )


def accepts_a_stale_alive(monkeypatch):
    """This bug needs an alive message that arrives after a suspicion of its incarnation."""
    apply = Membership.apply_alive

    def wrong(self, claim, source):
        entry = self._context.table.get(claim.node)
        if entry and entry.state is NodeState.SUSPECT and entry.incarnation == claim.incarnation:
            self._accept_alive(entry, claim)
        else:
            apply(self, claim, source)

    monkeypatch.setattr(Membership, "apply_alive", wrong)


def keeps_tags_on_rejoin(monkeypatch):
    """This bug needs a node whose tags change while a peer has it marked failed."""
    on_joined = SerfMembership.on_node_joined

    def wrong(self, node, now):
        known = self.table.get(node.name)
        events = on_joined(self, node, now)
        if known:
            self.table.store(replace(self.table.get(node.name), tags=known.tags))
        return events

    monkeypatch.setattr(SerfMembership, "on_node_joined", wrong)


def obeys_a_force_leave(monkeypatch):
    """This bug needs a force-leave of a node that is still running."""
    on_leave = SerfMembership.on_leave_intent

    def wrong(self, name, ltime, now, **options):
        return on_leave(self, name, ltime, now, **{**options, "is_alive": False})

    monkeypatch.setattr(SerfMembership, "on_leave_intent", wrong)


@pytest.mark.long
@pytest.mark.parametrize(
    ("plant", "symptom"),
    [
        (never_reconnects, "agreement at .* as failed"),
        (truncates_push_pull, "agreement at"),
        (accepts_a_stale_alive, "worsening"),
        (keeps_tags_on_rejoin, "outdated tags"),
        (obeys_a_force_leave, "agreement at .* as leaving"),
    ],
)
def test_deep_profile_finds_a_planted_bug(plant, symptom, monkeypatch):
    plant(monkeypatch)

    @seed(1)
    @settings(settings.get_profile("deep"), phases=[Phase.generate], report_multiple_bugs=False)
    @given(scenarios(DEEP_NODES_MAX), seeds)
    def search(document, seed):
        check_convergence(yaml.safe_dump(document, sort_keys=False), seed)

    with pytest.raises(AssertionError, match=symptom):
        search()
