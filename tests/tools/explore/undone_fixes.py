"""Each function brings back a bug of the servers, through pytest's `monkeypatch`."""

import math

from swimnomad.nomad.duties import reconcile
from swimnomad.nomad.duties.peer_changes import PeerChanges
from swimnomad.nomad.server_core import consensus, identity, quorum
from swimnomad.protocol.raft.context import RaftContext
from swimnomad.protocol.raft.elections import Elections
from swimnomad.protocol.raft.eligibility import GuardedEligibility
from swimnomad.protocol.raft.log import EntryKind
from swimnomad.protocol.raft.node import RaftNode


def empty_disk_votes(patch):
    patch.setattr(GuardedEligibility, "_problem_in", lambda *_: "")
    patch.setattr(consensus, "recipient_problem", lambda *_: "")


def upgraded_server_keeps_its_address_id(patch):
    def relation(server, peer):
        found = identity.relation(server, peer)
        return identity.Relation.SAME if found is identity.Relation.RENAMED else found

    patch.setattr(reconcile, "relation", relation)


def address_conflict_removes_a_voter(patch):
    moved = reconcile._moved

    def remove_first(server, peer, view):
        other = identity.entry_at(server.address, view.peers)
        return reconcile._duplicate(other) if other else moved(server, peer, view)

    patch.setattr(reconcile, "_moved", remove_first)
    patch.setattr(PeerChanges, "_evicts", lambda *_: False)
    # This later fix also prevents that removal.
    patch.setattr(reconcile, "breaks_quorum", lambda *known: quorum.breaks_quorum(*known[:-1], ()))


def uncommitted_cluster_id_counts(patch):
    patch.setattr(RaftNode, "remembered_commit", math.inf)


def bootstrap_configurations_stay_different(patch):
    append = RaftContext.append_own

    def append_noop(context, kind, data=b"", configuration=None):
        if configuration == context.configurations.latest:
            return append(context, EntryKind.NOOP)
        return append(context, kind, data, configuration)

    def keep_first_entry(context, first, truncate=RaftContext.truncate):
        if max(first, 2) <= context.log.last_index:
            truncate(context, max(first, 2))

    patch.setattr(RaftContext, "append_own", append_noop)
    patch.setattr(RaftContext, "truncate", keep_first_entry)


def moved_server_votes_twice(patch):
    answer = Elections.on_vote_request

    def repeat_vote(elections, ticket, request):
        if elections._context.voted_for == request.candidate:
            elections._context.voted_for = None
        answer(elections, ticket, request)

    patch.setattr(Elections, "on_vote_request", repeat_vote)
    patch.setattr(consensus, "recipient_problem", lambda *_, **__: "")
