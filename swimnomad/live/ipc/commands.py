"""Handlers for Serf RPC commands that return a single response.

Each takes the context and the request body, and returns the response body or None. On failure it
raises `CommandFailed`, with a body if clients expect one.

Source: serf v0.9.5, cmd/serf/command/agent/ipc.go, handleRequest and what it calls.
"""

from collections.abc import Awaitable, Callable, Mapping, Sequence
from functools import partial
from typing import Any, Final, NamedTuple

from swimnomad.errors import KeyringError, SwimnomadError, UsageError
from swimnomad.live.ipc import codec
from swimnomad.live.ipc.records import (
    NO_COORDINATE,
    Record,
    coordinate_record,
    keys_record,
    members_record,
)
from swimnomad.nomad.agent import Agent
from swimnomad.nomad.process.services import Services
from swimnomad.protocol.gossip_keys import decode_base64
from swimnomad.protocol.serf.events import KeysFinished, Member, TagsFinished
from swimnomad.protocol.serf.inputs import ChangeKeys, KeyAction, SetTags
from swimnomad.protocol.serf.node import SerfNode
from swimnomad.protocol.serf.query_filters import WholePattern


class IpcContext(NamedTuple):
    """The dependencies of Serf RPC command handlers.

    `gathers` enables event coalescing; see `gathering.py`.
    """

    agent: Agent
    serf: SerfNode
    services: Services
    gathers: bool = False


class CommandFailed(SwimnomadError):
    """A command failed on some or all members. `body` is sent along with the error."""

    def __init__(self, text: str, body: Record | None = None) -> None:
        super().__init__(text)
        self.body = body


class FilterInvalid(CommandFailed):
    """A filter regex is invalid. The connection is closed after the error is sent."""


async def send_event(context: IpcContext, request: codec.SendEvent) -> None:
    """Broadcast a user event."""
    payload = request.payload or b""
    await context.agent.send_event(request.name, payload, coalesce=request.coalesce)


async def force_leave(context: IpcContext, request: codec.IpcForceLeave) -> None:
    """Mark a failed member as left, or remove it if `prune` is set."""
    await context.agent.force_leave(request.node, prune=request.prune)


async def join(context: IpcContext, request: codec.IpcJoin) -> Record:
    """Join the given addresses and return how many were reached."""
    report = await context.agent.join(request.addresses or (), replay=request.replay)
    body: Record = {"Num": report.joined}
    if report.error:
        raise CommandFailed(report.error, body)
    return body


async def members(context: IpcContext, request: None) -> Record:
    """List all members."""
    return members_record(context.serf.members.values())


async def members_filtered(context: IpcContext, request: codec.IpcMemberFilter) -> Record:
    """List the members whose name, status and tags fully match the filter."""
    try:
        found = _matching(request, tuple(context.serf.members.values()))
    except UsageError as error:
        raise FilterInvalid(f"Failed to compile regex: {error}", members_record(())) from None
    return members_record(found)


def _matching(wanted: codec.IpcMemberFilter, found: Sequence[Member]) -> list[Member]:
    name = WholePattern(wanted.name) if wanted.name else None
    status = WholePattern(wanted.status) if wanted.status else None
    tags = {tag: WholePattern(expression) for tag, expression in wanted.tags.items()}
    return [
        member
        for member in found
        if (name is None or name.matches(member.name))
        and (status is None or status.matches(member.status.text))
        and all(pattern.matches(member.tags.get(tag, "")) for tag, pattern in tags.items())
    ]


async def change_tags(context: IpcContext, request: codec.ChangeTags) -> None:
    """Update the agent's tags, including those that identify it as a Nomad server."""
    tags = dict(context.serf.local_member.tags)
    for tag in request.remove or ():
        tags.pop(tag, None)
    tags.update(request.tags)
    outcome = await context.services.execute(lambda op: SetTags(op, tuple(tags.items())))
    assert isinstance(outcome, TagsFinished)
    if outcome.error:
        raise CommandFailed(outcome.error)


async def change_keys(
    action: KeyAction, context: IpcContext, request: codec.IpcKey | None
) -> Record:
    """Install, use or remove a key on all members, or list the keys in use."""
    is_list = action is KeyAction.LIST
    try:
        key = decode_base64("" if request is None else request.key)
    except KeyringError as error:
        raise CommandFailed(str(error), keys_record(None, is_list=is_list)) from None
    outcome = await context.services.execute(lambda op: ChangeKeys(op, action, key))
    assert isinstance(outcome, KeysFinished)
    body = keys_record(outcome, is_list=is_list)
    if outcome.error:
        raise CommandFailed(outcome.error, body)
    return body


async def stats(context: IpcContext, request: None) -> Record:
    """Return the agent's statistics as strings, grouped by section."""
    described = context.agent.describe_self()["stats"]
    assert isinstance(described, dict)
    runtime = dict(described["runtime"])
    runtime["os"] = runtime.pop("kernel.name")
    own = context.serf.local_member
    return {
        "agent": {"name": own.name},
        "event_handlers": {},
        "runtime": runtime,
        "serf": described["serf"],
        "tags": dict(own.tags),
    }


async def get_coordinate(context: IpcContext, request: codec.WhichNode) -> Record:
    """Return the network coordinate of a node."""
    known = context.serf.coordinates
    if known is None:
        text = "Coordinates are disabled: start the agent with gossip { coordinates = true }"
        raise CommandFailed(text, NO_COORDINATE)
    found = known.get(request.node)
    return NO_COORDINATE if found is None else coordinate_record(found)


class IpcCommand(NamedTuple):
    """The handler of a command, and the body that clients expect if it fails."""

    run: Callable[[IpcContext, Any], Awaitable[Record | None]]
    zero: Record | None = None


def _key_command(action: KeyAction) -> IpcCommand:
    zero = keys_record(None, is_list=action is KeyAction.LIST)
    return IpcCommand(partial(change_keys, action), zero)


_NO_MEMBERS: Final[Record] = {"Members": None}

COMMANDS: Final[Mapping[str, IpcCommand]] = {
    "event": IpcCommand(send_event),
    "force-leave": IpcCommand(force_leave),
    "join": IpcCommand(join, {"Num": 0}),
    "members": IpcCommand(members, _NO_MEMBERS),
    "members-filtered": IpcCommand(members_filtered, _NO_MEMBERS),
    "tags": IpcCommand(change_tags),
    "install-key": _key_command(KeyAction.INSTALL),
    "use-key": _key_command(KeyAction.USE),
    "remove-key": _key_command(KeyAction.REMOVE),
    "list-keys": _key_command(KeyAction.LIST),
    "stats": IpcCommand(stats, {}),
    "get-coordinate": IpcCommand(get_coordinate, NO_COORDINATE),
}
