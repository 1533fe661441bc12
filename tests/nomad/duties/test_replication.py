"""Replication of policies and global tokens from the authoritative region."""

from dataclasses import dataclass, field

import pytest

from swimnomad.base.timers import CancelTimer, SetTimer
from swimnomad.errors import OperationError
from swimnomad.nomad.api.acl import (
    ACLGetPolicies,
    ACLListPolicies,
    ACLListTokens,
    PoliciesFound,
    PoliciesListed,
    Policy,
    Token,
    TokensFound,
    TokensListed,
)
from swimnomad.nomad.api.operations import Answered
from swimnomad.nomad.duties.copied import CopySource
from swimnomad.nomad.duties.messages import (
    AskRegion,
    DutyEffect,
    DutyTimer,
    Finished,
    LeadBegan,
    LeadEnded,
    Log,
    Propose,
    RegionAnswered,
    StopAsking,
)
from swimnomad.nomad.duties.replication import BATCH_MAX, CYCLE_MIN, PAUSE_MAX
from swimnomad.nomad.state.commands import (
    COMMAND_BYTES_MAX,
    Command,
    DeletePolicies,
    Refused,
    UpsertPolicies,
    UpsertTokens,
    encode_command,
)
from swimnomad.nomad.state.records import MANAGEMENT, RULES_BYTES_MAX
from swimnomad.nomad.state.store import StateStore
from swimnomad.nomad.state.tables import Table
from tests.nomad.consensus_fakes import apply
from tests.nomad.duties.duty_support import World, member, only, world
from tests.nomad.request_support import Region, region
from tests.nomad.state.state_support import policy, token, uuid

MANAGER = token(90, type=MANAGEMENT, policies=(), is_global=True)


def copying(secret: str = MANAGER.secret_id, *here: Policy | Token) -> World:
    """Return a new `eu` leader that has these records and replicates from `global`."""
    found = world(
        member(1, region="eu"), member(4), region="eu", source=CopySource("global", secret)
    )
    for record in here:
        if isinstance(record, Policy):
            apply(found.view.state, UpsertPolicies((record,)))
        else:
            apply(found.view.state, UpsertTokens((record,)))
    found.feed(LeadBegan())
    return found


# --- with real request handlers -------------------------------------------------------------------


@dataclass
class Regions:
    """A replicating leader and the servers of the authoritative region."""

    leader: World
    there: Region
    waiting: list[AskRegion] = field(default_factory=list)

    async def settle(self) -> list[DutyEffect]:
        """Run until only blocking queries are pending; return the effects."""
        new: list[DutyEffect] = []
        while self.leader.effects or any(map(self._is_answered, self.waiting)):
            effects, self.leader.effects = self.leader.effects, []
            new += effects
            asked = [*self.waiting, *only(AskRegion, effects)]
            self.waiting = [ask for ask in asked if not self._is_answered(ask)]
            for ask in asked:
                if self._is_answered(ask):
                    self.leader.feed(await self._answer(ask))
            self.leader.pass_time(CYCLE_MIN)
        return new

    async def change(self, *commands: Command) -> None:
        """Write in the authoritative region and replicate the change."""
        for command in commands:
            apply(self.there.state, command)
        await self.settle()

    def _is_answered(self, ask: AskRegion) -> bool:
        """Return whether the request completes without blocking."""
        table = Table.TOKENS if isinstance(ask.request, ACLListTokens) else Table.POLICIES
        return bool(ask.request.min_index < max(1, self.there.state.index_of(table)))

    async def _answer(self, ask: AskRegion) -> RegionAnswered:
        assert ask.server.name == "s4.global"
        try:
            return RegionAnswered(ask.number, await self.there.ask(ask.request))
        except OperationError as error:
            return RegionAnswered(ask.number, None, str(error))


async def regions(secret: str = MANAGER.secret_id, *here: Policy | Token) -> Regions:
    """Return both regions before replication; the authoritative management token is `MANAGER`."""
    there = await region(acl_enabled=True, enforced=True)
    apply(there.state, UpsertTokens((MANAGER,)))
    return Regions(copying(secret, *here), there)


def names(state: StateStore) -> tuple[list[str], list[str]]:
    """Return the names of the policies and tokens."""
    return [each.name for each in state.policies()], [each.name for each in state.tokens()]


async def test_region_stays_in_sync_with_authoritative_region() -> None:
    old = policy("writer", 'agent { policy = "read" }')
    own, gone = token(7), token(8, is_global=True)
    found = await regions(MANAGER.secret_id, policy("gone"), old, own, gone)
    here, there = found.leader.view.state, found.there.state
    apply(there, UpsertPolicies((policy("reader"), policy("writer"))))
    apply(there, UpsertTokens((token(2, is_global=True), token(3))))
    await found.settle()
    assert names(here) == (["reader", "writer"], ["token 2", "token 7", "token 90"])
    assert here.policy("writer").rules == policy("writer").rules  # type: ignore[union-attr]
    assert here.token_of_secret(MANAGER.secret_id) is not None
    assert len(found.waiting) == 2

    renamed = token(2, is_global=True, name="renamed")
    await found.change(UpsertTokens((renamed,)), DeletePolicies(("reader",)))
    assert names(here) == (["writer"], ["renamed", "token 7", "token 90"])
    written = here.last_index
    await found.change(UpsertTokens((token(5),)))  # local tokens are not replicated
    assert here.last_index == written


@pytest.mark.parametrize(
    ("secret", "reason"),
    [
        ("", "Permission denied"),
        (token(1).secret_id, "Permission denied"),
        (uuid(99), "ACL token not found"),
    ],
)
async def test_replication_with_insufficient_permissions_deletes_nothing(
    secret: str, reason: str
) -> None:
    found = await regions(secret, policy("kept"), token(8, is_global=True))
    apply(found.there.state, UpsertTokens((token(1),)))
    effects = await found.settle()
    assert {type(ask.request) for ask in only(AskRegion, effects)} == {ACLListTokens}
    assert errors(effects) == [
        f"failed to replicate global ACL tokens from region global: {reason}"
    ]
    assert names(found.leader.view.state) == (["kept"], ["token 8"])


async def test_many_records_are_split_into_bounded_commands() -> None:
    found = await regions()
    here, there = found.leader.view.state, found.there.state
    for first in range(0, 40, 10):
        rules = "#" * RULES_BYTES_MAX
        apply(there, UpsertPolicies(tuple(policy(f"p{first + n}", rules) for n in range(10))))
    apply(there, UpsertTokens(tuple(token(100 + n, is_global=True) for n in range(2 * BATCH_MAX))))
    effects = await found.settle()
    assert names(here) == names(there)
    commands = [propose.command for propose in only(Propose, effects)]
    assert sum(isinstance(command, UpsertTokens) for command in commands) == 3
    assert sum(isinstance(command, UpsertPolicies) for command in commands) == 3
    assert all(len(encode_command(command)) <= COMMAND_BYTES_MAX for command in commands)


# --- step by step ---------------------------------------------------------------------------------


def errors(effects: list[DutyEffect]) -> list[str]:
    return [log.message for log in only(Log, effects) if log.level == "error"]


def answer(found: World, reply: Answered | None, error: str = "") -> list[DutyEffect]:
    """Answer the latest request and return the effects."""
    ask = only(AskRegion, found.effects)[-1]
    return found.feed(RegionAnswered(ask.number, reply, error))


def test_authoritative_region_does_not_replicate() -> None:
    found = world(member(1), member(2), leads=True)
    found.pass_time(100.0)
    assert not only(AskRegion, found.effects)


def test_invalid_record_does_not_block_others() -> None:
    odd, good = Policy(name="not good").hashed(), policy("good").hashed()
    found = copying()
    answer(found, TokensListed(index=3))
    answer(found, PoliciesListed(policies=(odd, good), index=3))
    effects = answer(found, PoliciesFound(policies={"not good": odd, "good": good}, index=3))
    assert errors(effects) == [
        "skipped one of the ACL policies from region global: invalid name 'not good'"
    ]
    assert names(found.view.state) == (["good"], [])


def test_list_requests_are_limited_to_ten_per_second() -> None:
    found = copying()
    for index in range(1, 30):
        answer(found, TokensListed(index=index))
        while not only(AskRegion, found.pass_time(0.01)):
            pass
        found.effects = [e for e in found.effects if not is_about_policies(e)]
    assert found.now - 100.0 == pytest.approx(29 * CYCLE_MIN)


def is_about_policies(effect: DutyEffect) -> bool:
    return isinstance(effect, AskRegion) and isinstance(effect.request, ACLListPolicies)


def test_errors_are_retried_with_backoff() -> None:
    found = copying()
    pauses = []
    for _ in range(8):
        (pause,) = only(SetTimer, answer(found, None, "EOF"))
        pauses.append(pause.at - found.now)
        found.pass_time(pauses[-1])
    assert pauses == [1, 2, 4, 8, 16, PAUSE_MAX, PAUSE_MAX, PAUSE_MAX]
    answer(found, TokensListed(index=1))
    found.pass_time(CYCLE_MIN)
    (tokens,) = (ask for ask in only(AskRegion, found.effects)[-1:])
    found.feed(RegionAnswered(tokens.number, None, "EOF"))
    assert found.timers[DutyTimer.COPY_TOKENS] - found.now == 1


def test_retries_when_authoritative_region_has_no_server() -> None:
    found = world(member(1, region="eu"), region="eu", source=CopySource("global"), leads=True)
    assert errors(found.effects) == [
        "failed to replicate global ACL tokens from region global: No path to region"
    ]
    found.view.put(member(4))
    assert only(AskRegion, found.pass_time(1.0))


def test_failed_write_restarts_replication() -> None:
    found = copying()
    fetched = token(1, is_global=True).hashed()
    answer(found, TokensListed(tokens=(fetched,), index=3))
    ask = next(a for a in only(AskRegion, found.effects)[::-1] if not is_about_policies(a))
    (propose,) = only(
        Propose,
        found.node.handle(RegionAnswered(ask.number, TokensFound(tokens={"": fetched})), found.now),
    )
    refused = Finished.after(propose.number, Refused("no more than 0 tokens are allowed", 400))
    (log, pause) = found.feed(refused)
    assert isinstance(log, Log)
    assert log.message.endswith("region global: no more than 0 tokens are allowed")
    assert isinstance(pause, SetTimer)
    (again,) = (a for a in only(AskRegion, found.pass_time(1.0)) if not is_about_policies(a))
    assert isinstance(again.request, ACLListTokens)
    assert again.request.min_index == 0


def test_replication_stops_when_leadership_is_lost() -> None:
    found = copying()
    answer(found, TokensListed(index=3))
    (asked,) = (ask for ask in only(AskRegion, found.effects) if is_about_policies(ask))
    effects = found.feed(LeadEnded())
    assert StopAsking(asked.number) in effects
    for timer in (DutyTimer.COPY_POLICIES, DutyTimer.COPY_TOKENS):
        assert CancelTimer(timer) in effects
        found.timers.pop(timer, None)
    assert not found.feed(RegionAnswered(asked.number, PoliciesListed(index=4)))
    assert not only(AskRegion, found.pass_time(100.0))
    (first,) = only(AskRegion, found.feed(LeadBegan()))
    assert first.request.min_index == 0
    assert not isinstance(first.request, ACLGetPolicies)


async def test_global_token_is_replicated_with_expiry() -> None:
    found = await regions(MANAGER.secret_id)
    expiring = token(2, is_global=True, expiration_time_ns=2 * 10**18, expiration_ttl=60.0)
    apply(found.there.state, UpsertTokens((expiring,)))
    await found.settle()
    copy = found.leader.view.state.token(expiring.accessor_id)
    assert (copy.expiration_time_ns, copy.expiration_ttl) == (2 * 10**18, 60.0)
