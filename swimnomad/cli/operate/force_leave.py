"""`swimnomad force-leave`: force a failed member into the left state and verify the result."""

import click

from swimnomad.base.suggestions import did_you_mean
from swimnomad.cli.common.options import agent_options, option
from swimnomad.errors import OperationError
lazy from swimnomad.cli.common.client import AgentClient
lazy from swimnomad.cli.common.output import echo_line, json_text
lazy from swimnomad.nomad.api.status import Members


@click.command("force-leave")
@click.argument("name")
@option("--prune", is_flag=True, help="Remove the member from the member list entirely.")
@agent_options
def command(*, agent: AgentClient, as_json: bool, name: str, prune: bool) -> None:
    """Force a failed member into the left state.

    NAME is the full member name, such as `web1.global`. A member that is still alive refutes the
    leave and remains in the cluster.
    """
    # The agent reports success even for an unknown name, so check the list before and after.
    before = _statuses(agent)
    if name not in before:
        known = ", ".join(sorted(before)) or "none"
        whole = [member for member in before if member.rpartition(".")[0] == name]
        close = f"; did you mean {whole[0]!r}?" if whole else did_you_mean(name, before)
        raise OperationError(
            f"force-leave: agent at {agent.address} has no member {name!r}; members:"
            f" {known}{close}",
            may_have_happened=False,
        )
    agent.write("/v1/agent/force-leave", [("node", name), *([("prune", "1")] if prune else [])])
    status = _statuses(agent).get(name, "forgotten")
    if as_json:
        click.echo(json_text({"node": name, "before": before[name], "after": status}))
    if status not in ("left", "forgotten"):
        raise OperationError(
            f"force-leave: {name} was {before[name]} and is now {status}: a live member refutes the"
            " leave; if it has just crashed, try again once it is marked failed",
            may_have_happened=True,
        )
    if prune and status != "forgotten":
        raise OperationError(
            f"force-leave: {name} is {status}, but the agent did not prune it",
            may_have_happened=True,
        )
    if not as_json:
        echo_line(f"{name} was {before[name]} and is now {status}")


def _statuses(agent: AgentClient) -> dict[str, str]:
    listed = agent.get("/v1/agent/members").read(Members).members
    return {member.name: member.status for member in listed}
