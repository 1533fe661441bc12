"""Creation of evaluations after node changes, and processing of pending evaluations."""

from swimnomad.nomad.api.job_records import BLOCKED, COMPLETE, PENDING, Allocation, Evaluation
from swimnomad.nomad.api.nodes import Node
from swimnomad.nomad.jobs import deployments
from swimnomad.nomad.jobs.draft import JobDraft
from swimnomad.nomad.jobs.placement import place, ready_nodes, reason_to_move, uncovered_nodes


def notice_nodes(draft: JobDraft) -> None:
    """Create an evaluation if nodes have joined, gone down or started draining."""
    job, state = draft.job, draft.state
    active = [one for one in draft.all(Evaluation) if one.is_active]
    if job is None or job.stop or any(one.status == PENDING for one in active):
        return
    allocs = [one for one in draft.all(Allocation) if one.is_wanted]
    node_ids = [one.node_id for one in allocs if reason_to_move(state, one)]
    if job.type == "system":
        ready = ready_nodes(state, job)
        for group in job.task_groups:
            node_ids += [node.id for node in uncovered_nodes(draft, job, group, ready)]
    if node_ids:
        node = state.node(node_ids[0]) or Node(id=node_ids[0])
        reason = "node-drain" if node.drain else "node-update"
        draft.evaluate(reason, node_id=node.id, node_modify_index=node.modify_index)
    elif active and ready_nodes(state, job):
        draft.put(active[0], status=PENDING)


def process_oldest(draft: JobDraft) -> None:
    """Process the oldest pending evaluation, if there is one."""
    if pending := [one for one in draft.all(Evaluation) if one.status == PENDING]:
        carry_out(draft, pending[0])


def carry_out(draft: JobDraft, evaluation: Evaluation) -> Evaluation:
    """Process an evaluation, creating a blocked one for allocations that cannot be placed."""
    evaluations = draft.all(Evaluation)
    deployment = deployments.current_deployment(draft)
    queued = place(draft, evaluation, deployment)
    deployments.count_allocations(draft)
    for older in evaluations:
        if older.status == BLOCKED:
            draft.put(older, status="canceled")
    failed = {
        name: {"NodesEvaluated": 0, "CoalescedFailures": count - 1}
        for name, count in queued.items()
        if count
    }
    blocked_id = ""
    if failed:
        blocked_id = draft.evaluate(
            "queued-allocs",
            status=BLOCKED,
            status_description="created to place remaining allocations",
            previous_eval=evaluation.id,
            queued_allocations=queued,
        ).id
    return draft.put(
        evaluation,
        status=COMPLETE,
        deployment_id=deployment.id if deployment else "",
        queued_allocations=queued,
        failed_allocs=failed or None,
        blocked_eval=blocked_id,
        snapshot_index=draft.state.last_index,
    )
