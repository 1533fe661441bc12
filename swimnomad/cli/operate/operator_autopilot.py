"""`swimnomad operator autopilot`: configure autopilot and check server health."""

from typing import Any

import click
lazy from rich.text import Text

from swimnomad.cli.common.failures import CheckFailed, ReadFailed
from swimnomad.cli.common.options import Decorator, agent_options, go_duration, option
from swimnomad.errors import OperationError
lazy from swimnomad.cli.common.client import AgentClient, Answers
lazy from swimnomad.cli.common.output import echo_pairs, echo_table, go_text, styled
lazy from swimnomad.nomad.api.operators import RegionHealth, ServerHealth

CONFIGURATION = "/v1/operator/autopilot/configuration"
PROTOCOL_3_REMEDY = (
    "start every server with --raft-protocol 3 (`agent` or `cluster up`), "
    "or set SWIMNOMAD_RAFT_PROTOCOL=3 for docker-compose.yml"
)
INDEXES = ("CreateIndex", "ModifyIndex")
HEALTH_HEADINGS = (
    *("Node", "ID", "Address", "SerfStatus", "Version", "State", "Voter", "Healthy"),
    *("LastContact", "LastTerm", "LastIndex", "StableSince"),
)


@click.group("autopilot")
def group() -> None:
    """Configure autopilot and check server health."""


@group.command("get-config")
@agent_options
def get_config(*, agent: AgentClient) -> Answers:
    """Show autopilot's configuration."""
    answer = agent.get(CONFIGURATION)
    yield answer
    for name, value in answer.read(dict[str, Any]).items():
        if name not in INDEXES:
            click.echo(f"{name} = {go_text(value)}")


def _switch(name: str, about: str) -> Decorator:
    """Return an optional boolean option. As in Go, the bare flag means true."""
    words = click.Choice(["true", "false"], case_sensitive=False)
    return option(name, type=words, is_flag=False, flag_value="true", help=about)


def _text(name: str, about: str) -> Decorator:
    return option(name, metavar="DURATION", callback=go_duration, help=about)


def _count(name: str, about: str) -> Decorator:
    return option(name, type=click.IntRange(min=0), metavar="N", help=about)


@group.command("set-config")
@_switch("--cleanup-dead-servers", "Remove failed servers automatically if quorum allows.")
@_text("--last-contact-threshold", "Time without leader contact before a server is unhealthy.")
@_count("--max-trailing-logs", "Maximum number of log entries a healthy server can be behind.")
@_count("--min-quorum", "Minimum number of servers to keep when removing dead ones.")
@_text("--server-stabilization-time", "Time a server must be healthy before it becomes a voter.")
@_switch("--enable-redundancy-zones", "Nomad Enterprise setting. It is stored but has no effect.")
@_switch("--disable-upgrade-migration", "Nomad Enterprise setting. It is stored but has no effect.")
@_switch("--enable-custom-upgrades", "Nomad Enterprise setting. It is stored but has no effect.")
@agent_options
def set_config(*, agent: AgentClient, as_json: bool, **given: str | int | None) -> None:
    """Change autopilot's configuration.

    Omitted settings keep their values. The update fails if the configuration changes concurrently.
    """
    changes = {_key(name): _value(value) for name, value in given.items() if value is not None}
    if not changes:
        raise click.UsageError("nothing to change; specify at least one setting")
    config = agent.get(CONFIGURATION).read(dict[str, Any]) | changes
    index = str(config.get("ModifyIndex", 0))
    answer = agent.write(CONFIGURATION, [("cas", index)], body=config)
    if as_json:
        click.echo(answer.text())
    if not answer.read(bool):
        raise OperationError(
            "set-config: the configuration was modified concurrently; try again",
            may_have_happened=False,
        )
    if not as_json:
        click.echo("Configuration updated")


def _key(name: str) -> str:
    """Convert an option name to its API key, such as `min_quorum` to `MinQuorum`."""
    return name.title().replace("_", "")


def _value(value: str | int) -> str | bool | int:
    return value == "true" if value in ("true", "false") else value


@group.command("health")
@agent_options
def health(*, agent: AgentClient, as_json: bool) -> None:
    """Show the health of each server, as reported by the leader.

    Exit status: 0 if all servers are healthy, 1 otherwise. Every server must use Raft protocol 3,
    which is the default for new data.
    """
    try:
        answer = agent.get("/v1/operator/autopilot/health", accept=(429,))
    except ReadFailed as error:
        if "raft_protocol set to 3" not in str(error):
            raise
        raise ReadFailed(f"{error}; {PROTOCOL_3_REMEDY}") from None
    region = answer.read(RegionHealth)
    if as_json:
        click.echo(answer.text())
    else:
        _describe(region)
    if not region.healthy:
        unhealthy = [server.name for server in region.servers or () if not server.healthy]
        raise CheckFailed(f"health: unhealthy: {', '.join(unhealthy) or 'the region'}")


def _describe(region: RegionHealth) -> None:
    echo_pairs([("Healthy", region.healthy), ("FailureTolerance", region.failure_tolerance)])
    click.echo()
    echo_table(HEALTH_HEADINGS, map(_row, region.servers or ()))


def _row(server: ServerHealth) -> tuple[str | Text, ...]:
    return (
        server.name,
        server.id,
        server.address,
        styled(server.serf_status),
        server.version,
        "leader" if server.leader else "follower",
        go_text(server.voter),
        go_text(server.healthy),
        str(server.last_contact),
        str(server.last_term),
        str(server.last_index),
        str(server.stable_since),
    )
