"""Replays a journal with the rules of its writer. docs/reference/journals.md lists them."""

import random
from collections.abc import Mapping
from typing import Any

from swimnomad.errors import UsageError
from swimnomad.journal.old_votes import OldRaftNode
from swimnomad.journal.raft_recipe import RaftRecipe
from swimnomad.journal.writer import FORMAT, line_of_raft_effect
from swimnomad.nomad.gossip.core import NomadCore
from swimnomad.protocol.raft.effects import Emit
from swimnomad.protocol.raft.events import ElectionAborted, VoteFailed
from swimnomad.protocol.raft.node import RaftNode
from swimnomad.protocol.serf.node import SerfNode
from swimnomad.protocol.swim.effects import Core
from swimnomad.protocol.swim.node import SwimNode

OLDEST_FORMAT = 2
LAST_WITH_FIXED_RECONNECTS = 3
LAST_WITH_LATE_JOIN_INTENTS = 4
LAST_WITH_SENDER_ORDER = 6
LAST_WITH_ANY_FIRST_ELECTION = 6
LAST_WITH_CONDITIONAL_VOTES = 7
LAST_WITH_PRUNED_BROADCASTS = 7
LAST_WITH_PLAIN_HEX = 10
LAST_WITH_LATE_MERGES = 11
BEFORE_MARKS = "0.1.0 at commit 08ce260"
_FORMAT_2 = "0.1.0 at commit c984ef2 or earlier"
_VERSION_CHARACTERS_MAX = 100


def writer_of(header: Mapping[str, Any]) -> str:
    """Return the version that wrote a journal, based on its header.

    Raises:
        UsageError: If this version cannot read the journal's format.
    """
    found = header.get("journal", "none")
    version = str(header.get("program", ""))[:_VERSION_CHARACTERS_MAX]
    if found not in range(OLDEST_FORMAT, FORMAT + 1):
        writer = f" (written by swimnomad {version})" if version else ""
        known = f"{OLDEST_FORMAT} to {FORMAT}"
        raise UsageError(f"line 1: expected journal format {known}, got {found}{writer}")
    return version or _FORMAT_2


def restore_rules(core: Core, journal_format: int) -> None:
    """Make a new gossip core follow the rules of the version that wrote this format."""
    if journal_format <= LAST_WITH_SENDER_ORDER:
        _restore_format_6(core, journal_format)
    core = core.serf if isinstance(core, NomadCore) else core
    if isinstance(core, SerfNode):
        core.joins.merges_between_targets = journal_format > LAST_WITH_LATE_MERGES
        core = core.swim
    if isinstance(core, SwimNode) and journal_format <= LAST_WITH_PRUNED_BROADCASTS:
        core.queue.items_max = core.config.broadcasts_max


def _restore_format_6(core: Core, journal_format: int) -> None:
    if isinstance(core, NomadCore):
        core.servers.removes_reaped = False
        core = core.serf
    if isinstance(core, SerfNode):
        core.sets_tags_while_leaving = False
        core.membership.leave_overrides_implied_join = False
        core.intents.verifies_implied_leaves = core.intents.keeps_own_leave_time = False
        core.joins.waits_for_reconnect &= journal_format > LAST_WITH_FIXED_RECONNECTS
        core.joins.announces_while_leaving |= journal_format <= LAST_WITH_LATE_JOIN_INTENTS
        core = core.swim
    if isinstance(core, SwimNode):
        core.inbox.reorders_messages = False
        core.membership.refutation_replaces_alive = True
        core.membership.reports_metadata_ties = False


def make_raft_node(recipe: RaftRecipe, journal_format: int, *, recalls: bool) -> RaftNode:
    """Rebuild a Raft core with the rules of the version that wrote this format.

    Raises:
        UsageError: If the stored state is inconsistent.
    """
    config, rng, stored = recipe.config, random.Random(recipe.seed), recipe.stored()
    if journal_format > LAST_WITH_CONDITIONAL_VOTES:
        return RaftNode(config, rng, stored)
    is_guarded = journal_format > LAST_WITH_ANY_FIRST_ELECTION
    return OldRaftNode(config, rng, stored, recalls=recalls, guards_first_election=is_guarded)


def is_before_marks(raft_recipe: Mapping[str, Any]) -> bool:
    """Return whether a Raft recipe was written before servers checked for lost entries."""
    return "marks" not in raft_recipe


def line_before_marks(now: float, node: str, effect: object) -> str | None:
    """Render a Raft effect in the format of commit 08ce260. Return None for newer events."""
    if isinstance(effect, Emit) and isinstance(effect.event, ElectionAborted | VoteFailed):
        return None
    return line_of_raft_effect(now, node, effect).replace(',"if_unanimous":false', "")
