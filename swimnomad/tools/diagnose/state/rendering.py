"""Turns a problem and its plans into a finding. This is the step that writes text and commands."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from itertools import groupby, takewhile

from msgspec.structs import replace

from swimnomad.base.prose import abbreviated
from swimnomad.tools.diagnose.findings import Finding, Premise, Repair, RepairStep
from swimnomad.tools.diagnose.state.commands import ImpossibleStep, Shell
from swimnomad.tools.diagnose.state.invariants.invariant import Rank
from swimnomad.tools.diagnose.state.model.cluster import Cluster, by_name
from swimnomad.tools.diagnose.state.model.node import Node, names_of
from swimnomad.tools.diagnose.state.planning.actions.action import Loss
from swimnomad.tools.diagnose.state.planning.actions.peers import leader_contact
from swimnomad.tools.diagnose.state.planning.actions.processes import Start
from swimnomad.tools.diagnose.state.planning.hypotheses import GONE, STOPPED, Hypothesis
from swimnomad.tools.diagnose.state.planning.safety import Move
from swimnomad.tools.diagnose.state.planning.search import Plan, losses_of
from swimnomad.tools.diagnose.state.problems import Problem
from swimnomad.tools.diagnose.state.wording import NOTHING_LOST, finding, subject

_FIRST_PART = "Then run this command again for the remaining steps."


def finding_of(
    problem: Problem, plans: Sequence[Plan], new_shell: Callable[[Cluster], Shell]
) -> Finding:
    """Describe a problem, with a repair for each plan that can be done where the cluster runs."""
    primary, cluster = problem.primary, problem.primary.cluster
    repairs = list(primary.known_repairs())
    # A duplicate ID may be why there is no leader, and the repair then has steps for it.
    conflicts = [other for other in problem.consequences if other.rank is Rank.IDENTITY]
    advice = [*(f"Also: {other.summary()}" for other in conflicts), *primary.advice()]
    for plan in plans:
        with suppress(ImpossibleStep):
            shell = new_shell(cluster)
            repair = repair_of(cluster, plan, shell)
            repairs.append(replace(repair, advice=tuple(dict.fromkeys(filter(None, shell.advice)))))
            advice += shell.advice
    outages = [other for other in problem.consequences if other.is_outage]
    return finding(
        primary.cause,
        names_of(by_name(primary.nodes)),
        " ".join(violation.summary() for violation in (primary, *outages[:1])),
        primary.evidence(),
        repairs=repairs,
        advice=advice,
        confidence=primary.confidence,
    )


def repair_of(cluster: Cluster, plan: Plan, shell: Shell) -> Repair:
    """Return the steps and risks of a plan, or raise `ImpossibleStep`. The shell gets advice."""
    moves = list(takewhile(_has_known_steps, plan.moves))
    if not moves:
        raise ImpossibleStep("its first action needs another reading")
    steps = [step for step, _ in groupby(_steps(moves, shell))]
    risks = [*(_loss_text(cluster, loss) for loss in _merged(losses_of(moves))), *shell.risks]
    risk = " ".join(dict.fromkeys(risks)) or NOTHING_LOST
    if len(moves) < len(plan.moves):
        risk += f" {_FIRST_PART}"
    elif moves[-1].after.missing_servers:
        shell.advice.append(
            "If servers are gone, the repaired cluster is smaller than `bootstrap_expect`. Replace"
            " them, and run this command again."
        )
    nodes = _nodes_by_hypothesis(cluster, plan)
    premises = (
        Premise(one.kind, tuple(names_of(one.subjects(cluster, nodes[one])))) for one in nodes
    )
    condition = _condition(cluster, nodes) or moves[0].action.condition
    return Repair(condition, risk, tuple(steps), tuple(premises))


def _has_known_steps(move: Move) -> bool:
    """Return whether a move can be printed without another reading of the cluster."""
    has_unknown_address = any(node.has_new_address for node in move.before.servers)
    if has_unknown_address and not isinstance(move.action, Start):
        return False
    return not move.action.needs_reading(move.before)


def _steps(moves: Sequence[Move], shell: Shell) -> Iterator[RepairStep]:
    is_electing = False
    for before, action, after, _ in moves:
        if is_electing and action.needs_leader(before) and (via := leader_contact(before)):
            yield shell.wait_for_leader(via)
            is_electing = False
        yield from action.steps(before, shell)
        shell.advice += action.advice(before)
        is_electing |= before.leader is None and after.leader is not None


def _merged(losses: Sequence[Loss]) -> Iterator[Loss]:
    """Combine the losses that differ only in their nodes or pods."""
    for template in dict.fromkeys(loss.template for loss in losses):
        alike = [loss for loss in losses if loss.template == template]
        keys = dict.fromkeys(key for loss in alike for key in loss.keys)
        pods = dict.fromkeys(pod for loss in alike for pod in loss.pods)
        yield Loss(template, tuple(keys), pods=tuple(pods))


def _loss_text(cluster: Cluster, loss: Loss) -> str:
    names = loss.pods or names_of(by_name(cluster.select(loss.keys)))
    return loss.template.format(names=abbreviated(names)) if names else loss.template


def _nodes_by_hypothesis(cluster: Cluster, plan: Plan) -> dict[Hypothesis, list[Node]]:
    nodes: dict[Hypothesis, list[Node]] = {}
    for hypothesis, keys in plan.assumptions:
        nodes[hypothesis] = by_name([*nodes.get(hypothesis, ()), *cluster.select(keys)])
    return nodes


def _condition(cluster: Cluster, nodes: dict[Hypothesis, list[Node]]) -> str:
    open_questions = [hypothesis for hypothesis in nodes if not hypothesis.is_observed]
    clauses = {one: one.clause(cluster, nodes[one]) for one in open_questions or nodes}
    if STOPPED in clauses and GONE in clauses and all(node.is_server for node in nodes[STOPPED]):
        clauses[STOPPED] += f", but {subject(nodes[GONE], 'does', 'do')} not"
        del clauses[GONE]
    return ", and ".join(dict.fromkeys(clauses.values()))
