"""Searches for a short, safe plan under each combination of assumptions."""

import heapq
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from itertools import count, islice, product
from typing import NamedTuple, Protocol

from swimnomad.tools.diagnose.state.invariants import violations_of
from swimnomad.tools.diagnose.state.invariants.invariant import Rank, Violation
from swimnomad.tools.diagnose.state.model.cluster import Cluster, by_name
from swimnomad.tools.diagnose.state.model.node import Process, keys_of
from swimnomad.tools.diagnose.state.planning.actions import ACTIONS
from swimnomad.tools.diagnose.state.planning.actions.action import OUTAGE, Action, Loss
from swimnomad.tools.diagnose.state.planning.assumptions import Assumption, Case, cases_of
from swimnomad.tools.diagnose.state.planning.safety import Move, safe_move
from swimnomad.tools.diagnose.state.planning.settling import settle
from swimnomad.tools.diagnose.state.problems import Problem

STATES_MAX = 200
"""The number of models that one search expands."""
COMBINATIONS_MAX = 32
"""The number of combinations of assumptions that are planned for one case."""

Answers = tuple[Assumption | None, ...]
Moves = tuple[Move, ...]


class Plan(NamedTuple):
    """Moves that solve a problem if some assumptions are true."""

    assumptions: tuple[Assumption, ...]
    moves: Moves

    @property
    def losses(self) -> list[Loss]:
        """All that it can lose."""
        return losses_of(self.moves)


def losses_of(moves: Iterable[Move]) -> list[Loss]:
    """Return the distinct losses of some moves."""
    return list(dict.fromkeys(loss for move in moves for loss in move.losses))


def plans_for(problem: Problem, problems: Sequence[Problem]) -> list[Plan]:
    """Return the plans for one of a cluster's problems, the safest first."""
    goal = InvariantGoal(problem, [other for other in problems if other is not problem])
    plans = [plan for case in cases_of(problem, goal.others) for plan in _plans_in(case, goal)]
    return sorted(plans, key=lambda plan: any(loss.is_raft_data for loss in plan.losses))


class Goal(Protocol):
    """What a search must reach, and by which means."""

    def distance(self, cluster: Cluster) -> int:
        """Estimate how much a plan has still to do; 0 if it has reached the goal."""

    def actions(self, cluster: Cluster) -> Iterator[Action]:
        """Yield the actions that are possible."""


class InvariantGoal:
    """The invariants that the plans for one problem must restore.

    A plan must restore all invariants, with two exceptions. The nodes of other problems may stay
    broken, because they have their own plans. A cluster that has permanently lost servers may stay
    smaller than its declared size.
    """

    def __init__(self, problem: Problem, others: Sequence[Problem]) -> None:
        self.problem, self.others = problem, others
        self._own_ranks = {violation.rank for violation in problem.violations}
        self._foreign = frozenset().union(*(other.scope for other in others))
        self._lacks_quorum = any(other.primary.rank <= Rank.QUORUM for other in others)

    def distance(self, cluster: Cluster) -> int:
        """Estimate how much a plan has still to repair; 0 if it has reached the goal."""
        unmet = filter(self._matters, violations_of(cluster))
        # Nothing counts as progress before there is a quorum.
        weights = (len(cluster.nodes) if one.rank <= Rank.QUORUM else 1 for one in unmet)
        stopped = (node for node in cluster.nodes.values() if node.process is Process.STOPPED)
        return sum(weights) + sum(node.view.has_answered for node in stopped)

    def _matters(self, violation: Violation) -> bool:
        if violation.may_remain:
            return type(violation) is type(self.problem.primary)
        if violation.rank <= Rank.QUORUM:
            return not self._lacks_quorum
        keys = set(keys_of(violation.scope))
        is_own = violation.rank in self._own_ranks and not keys.isdisjoint(self.problem.scope)
        return is_own or not keys <= self._foreign

    def actions(self, cluster: Cluster) -> Iterator[Action]:
        """Yield the actions that are possible on the problem's nodes."""
        scope = by_name(cluster.select(sorted(self.problem.scope)))
        for action_type in ACTIONS:
            yield from action_type.possible(cluster, scope)


def _plans_in(case: Case, goal: InvariantGoal) -> Iterator[Plan]:
    found: dict[Answers, Moves] = {}
    for answers in islice(product(*case.questions), COMBINATIONS_MAX):
        cluster = case.cluster
        for assumption in filter(None, answers):
            cluster = assumption.applied_to(cluster)
        if moves := find_moves(cluster, goal):
            found[answers] = moves
    for position, question in enumerate(case.questions):
        found = _without_irrelevant(found, position, question)
    for answers, moves in found.items():
        yield Plan(tuple(filter(None, (case.assumption, *answers))), moves)


def _without_irrelevant(
    plans: dict[Answers, Moves], position: int, question: Sequence[Assumption | None]
) -> dict[Answers, Moves]:
    """Merge the plans that are the same for every answer to one question."""

    def essence(answers: Answers, answer: Assumption | None) -> object:
        moves = plans.get((*answers[:position], answer, *answers[position + 1 :]), ())
        return [(move.action, move.losses) for move in moves]

    merged: dict[Answers, Moves] = {}
    for answers, moves in plans.items():
        variants = [essence(answers, answer) for answer in question]
        if len(variants) > 1 and all(variant == variants[0] for variant in variants):
            merged.setdefault((*answers[:position], None, *answers[position + 1 :]), moves)
        else:
            merged[answers] = moves
    return merged


def find_moves(cluster: Cluster, goal: Goal) -> Moves:
    """Return a plan; an empty one if there is none, or if the model says that none is needed."""
    if not goal.distance(settle(cluster)):
        return ()
    moves = _search(cluster, goal, is_gentle=True) or _search(cluster, goal, is_gentle=False)
    return _shortened(cluster, goal, moves)


def _search(start: Cluster, goal: Goal, *, is_gentle: bool) -> Moves:
    """Search best first. A gentle search uses no drastic action, and causes no outage."""
    order = count()
    queue: list[tuple[int, int, int, Moves]] = [(0, 0, next(order), ())]
    seen = set()
    for _ in range(STATES_MAX):
        if not queue:
            break
        *_, moves = heapq.heappop(queue)
        cluster = moves[-1].after if moves else start
        for move in _moves_from(cluster, goal, is_gentle=is_gentle):
            if (fingerprint := _fingerprint((*moves, move))) in seen:
                continue
            seen.add(fingerprint)
            if not (distance := goal.distance(move.after)):
                return (*moves, move)
            heapq.heappush(queue, (distance, len(moves), next(order), (*moves, move)))
    return ()


def _moves_from(cluster: Cluster, goal: Goal, *, is_gentle: bool) -> Iterator[Move]:
    actions = (action for action in goal.actions(cluster) if not (is_gentle and action.is_drastic))
    for move in filter(None, (safe_move(cluster, action) for action in actions)):
        if not (is_gentle and OUTAGE in move.losses):
            yield move


def _fingerprint(moves: Moves) -> tuple[object, ...]:
    """Return a key that is equal for plans with the same actions and outcome, in any order."""
    result = moves[-1].after
    processes = (node.process for node in result.nodes.values())
    actions = Counter(move.action for move in moves)
    return frozenset(actions.items()), result.dropped, *processes


def _shortened(start: Cluster, goal: Goal, moves: Moves) -> Moves:
    """Drop the actions without which a plan is just as good."""
    for index in reversed(range(len(moves))):
        shorter = _replayed(
            start, goal, [move.action for move in (*moves[:index], *moves[index + 1 :])]
        )
        if shorter and set(losses_of(shorter)) <= set(losses_of(moves)):
            moves = shorter
    return moves


def _replayed(cluster: Cluster, goal: Goal, actions: Iterable[Action]) -> Moves:
    """Return the moves of some actions, or none unless all are safe and they reach the goal."""
    moves = []
    for action in actions:
        if action not in goal.actions(cluster) or not (move := safe_move(cluster, action)):
            return ()
        moves.append(move)
        cluster = move.after
    return () if goal.distance(cluster) else tuple(moves)
