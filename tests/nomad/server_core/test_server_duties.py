"""Execution of requests issued by a server's duties."""

from typing import Any

from swimnomad.nomad.duties.messages import ConfirmLead, DutyInput, Finished, LeadBegan, Started
from swimnomad.nomad.duty_executor import ServerDuties
from swimnomad.nomad.interfaces.failures import no_leader
from swimnomad.nomad.interfaces.raft_api import LeadershipReady


class Rules:
    """Duties that retry after every failure."""

    def __init__(self, count: int) -> None:
        self.left = count
        self.heard: list[DutyInput] = []

    def handle(self, incoming: DutyInput, now: float) -> list[ConfirmLead]:
        self.heard.append(incoming)
        if not self.left or isinstance(incoming, Started):
            return []
        self.left -= 1
        return [ConfirmLead(self.left)]


class StoppedRaft:
    """A Raft that rejects every request immediately."""

    is_ready = False
    give = None

    @property
    def clock(self) -> Any:
        return self

    now = 1.0

    def read(self, seconds: float, then: Any) -> None:
        then(no_leader())


def duties_of(rules: Rules) -> ServerDuties:
    nothing: Any = None
    raft: Any = StoppedRaft()
    node: Any = rules
    return ServerDuties(node, raft, nothing, nothing)


def test_immediately_failing_requests_do_not_accumulate() -> None:
    rules = Rules(5000)
    duties = duties_of(rules)
    duties.start()
    duties.feed(LeadBegan())
    assert rules.left == 0
    assert rules.heard[-1] == Finished(0, "No cluster leader")


def test_inputs_before_start_are_ignored() -> None:
    rules = Rules(0)
    duties = duties_of(rules)
    duties.on_raft(LeadershipReady(1))
    assert not rules.heard
    duties.start()
    duties.on_raft(LeadershipReady(2))
    assert rules.heard == [Started(), LeadBegan()]
