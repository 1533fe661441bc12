"""The commands in the Raft log, their encoding, and their results.

A command contains everything that its effect depends on. IDs, secrets and timestamps are chosen by
the proposing server, never while the command is applied. The encoding is:

- Kind (1 byte): Nomad's message type where one exists, and 64 or above for our own. If bit 128 is
  set, a server that does not know the kind may skip the entry.
- Version (1 byte): the version of that kind. A server rejects versions newer than its own.
- Fields (MessagePack map): unknown fields are ignored, and missing ones take their defaults.

Real Nomad servers use different fields, so they cannot share a log with swimnomad.

Source: nomad v1.0.4, nomad/structs/structs.go, MessageType.
"""

from collections.abc import Callable
from typing import Final

import msgspec

from swimnomad.base.values import Value
from swimnomad.errors import SwimnomadError, UsageError
from swimnomad.nomad.api.acl import Policy, Token
from swimnomad.nomad.api.fields import Index
from swimnomad.nomad.api.nodes import DrainStrategy, Node, NodeEvent
from swimnomad.nomad.api.operators import AutopilotConfig, SchedulerConfig
from swimnomad.nomad.state.records import ClusterId, KeyringRecord, Seconds, is_plain
from swimnomad.nomad.state.work import WorkRecords

COMMAND_BYTES_MAX: Final = 1_048_576
"""Maximum size of an encoded command. Raft's own limit for an entry is 8 MiB."""
IGNORABLE: Final = 128
"""Flag in the kind byte that allows older servers to skip the command."""


class BadCommand(SwimnomadError):
    """This server cannot apply a log entry. The state is unchanged.

    The message is a single sentence. Skipping the entry would make this server's state diverge from
    the others, so it must stop applying the log.
    """


class Command(Value, frozen=True):
    """Base class of all commands."""


class RegisterNode(Command, frozen=True):
    """Register a node or update its registration. The timestamp is `status_updated_at`."""

    node: Node


class DeregisterNodes(Command, frozen=True):
    """Remove nodes from the state."""

    node_ids: tuple[str, ...]


class SetNodeStatus(Command, frozen=True):
    """Set a node's status. `time` is the Unix time in seconds."""

    node_id: str
    status: str
    time: Seconds
    event: NodeEvent | None = None


class SetNodeDrain(Command, frozen=True):
    """Start draining a node, which makes it ineligible. With no strategy, stop draining."""

    node_id: str
    time: Seconds
    event: NodeEvent | None = None
    strategy: DrainStrategy | None = None
    mark_eligible: bool = False


class SetNodeEligibility(Command, frozen=True):
    """Set whether a node is eligible for new allocations."""

    node_id: str
    time: Seconds
    event: NodeEvent
    is_eligible: bool


class UpsertPolicies(Command, frozen=True):
    """Create or update policies by name."""

    policies: tuple[Policy, ...]


class DeletePolicies(Command, frozen=True):
    """Delete policies by name. Unknown names are ignored."""

    names: tuple[str, ...]


class UpsertTokens(Command, frozen=True):
    """Create or update tokens by accessor ID. Existing tokens keep their secret and timestamps."""

    tokens: tuple[Token, ...]


class UpsertExpiringTokens(UpsertTokens, frozen=True):
    """`UpsertTokens` for tokens that expire. Older servers skip it rather than drop the expiry."""


def upsert_tokens(tokens: tuple[Token, ...]) -> UpsertTokens:
    """Return the command that writes these tokens."""
    expires = any(token.expiration_time_ns for token in tokens)
    return UpsertExpiringTokens(tokens) if expires else UpsertTokens(tokens)


class DeleteTokens(Command, frozen=True):
    """Delete tokens by accessor ID. Unknown IDs are ignored."""

    accessor_ids: tuple[str, ...]


class BootstrapAcl(Command, frozen=True):
    """Create the initial token. Re-bootstrapping requires a matching `reset_index`."""

    token: Token
    reset_index: Index = 0


class SetAutopilot(Command, frozen=True):
    """Set the autopilot configuration.

    With `cas`, the write only happens if `modify_index` matches the stored one. With `initial`, it
    only happens if no configuration is stored.
    """

    config: AutopilotConfig
    cas: bool = False
    initial: bool = False


class SetClusterId(Command, frozen=True):
    """Set the cluster ID, unless it is already set."""

    cluster: ClusterId


class SetKeyring(Command, frozen=True):
    """Record which gossip keys are installed."""

    keyring: KeyringRecord


class SetSchedulerConfig(Command, frozen=True):
    """Set the scheduler configuration. `cas` works as in `SetAutopilot`."""

    config: SchedulerConfig
    cas: bool = False


class ChangeWork(Command, frozen=True):
    """Write and delete records of one fake job, provided that it is still at `revision`."""

    event_type: str
    job_id: str
    revision: tuple[Index, int]
    written: WorkRecords
    removed: tuple[str, ...] = ()


KINDS: Final[dict[int, type[Command]]] = {
    0: RegisterNode,
    1: DeregisterNodes,
    2: SetNodeStatus,
    3 | IGNORABLE: SetNodeDrain,
    19: UpsertPolicies,
    20: DeletePolicies,
    21: UpsertTokens,
    22: DeleteTokens,
    23: BootstrapAcl,
    24: SetAutopilot,
    28 | IGNORABLE: SetNodeEligibility,
    30 | IGNORABLE: SetSchedulerConfig,
    32: SetClusterId,
    64 | IGNORABLE: SetKeyring,
    65 | IGNORABLE: ChangeWork,
    66 | IGNORABLE: UpsertExpiringTokens,
}
VERSION: Final = 1
"""The current version of every command kind."""

_NUMBERS: Final = {kind: number for number, kind in KINDS.items()}
_ENCODER: Final = msgspec.msgpack.Encoder()
_DECODERS: Final = {
    number & ~IGNORABLE: msgspec.msgpack.Decoder(kind) for number, kind in KINDS.items()
}


Decode = Callable[[bytes], Command | None]


def encode_command(command: Command, decode: Decode | None = None) -> bytes:
    """Encode a command as the data of a log entry. `decode` can be a cached `decode_command`.

    Raises:
        UsageError: The command is too large, or contains invalid Unicode or out-of-range numbers.
    """
    try:
        fields = _ENCODER.encode(command)
    except (TypeError, ValueError, OverflowError, RecursionError) as error:
        raise UsageError(f"failed to encode command: {error}") from None
    if len(fields) + 2 > COMMAND_BYTES_MAX:
        raise UsageError(
            f"command is too large: expected at most {COMMAND_BYTES_MAX} bytes, "
            f"got {len(fields) + 2}"
        )
    data = bytes((_NUMBERS[type(command)], VERSION)) + fields
    try:
        # An undecodable entry would stop every server that applies it.
        (decode or decode_command)(data)
    except BadCommand as error:
        raise UsageError(f"failed to encode command: {error}") from None
    return data


def decode_command(data: bytes) -> Command | None:
    """Decode the command in a log entry; return None if it is unknown but can be skipped.

    Raises:
        BadCommand: The entry is corrupt or was written by a newer version.
    """
    if len(data) < 2:
        raise BadCommand(f"command is too short: expected at least 2 bytes, got {len(data)}")
    if len(data) > COMMAND_BYTES_MAX:
        raise BadCommand(
            f"command is too large: expected at most {COMMAND_BYTES_MAX} bytes, got {len(data)}"
        )
    number, version = data[0], data[1]
    decoder = _DECODERS.get(number & ~IGNORABLE)
    if decoder is None or not 1 <= version <= VERSION:
        if number & IGNORABLE:
            return None
        raise BadCommand(
            f"unknown command kind {number}, version {version}; "
            "it was written by a newer version of swimnomad"
        )
    try:
        command: Command = decoder.decode(data[2:])
    except (msgspec.MsgspecError, ValueError, OverflowError, RecursionError) as error:
        raise BadCommand(f"corrupt command of kind {number}: {error}") from None
    if isinstance(command, RegisterNode) and not is_plain(command.node.details):
        raise BadCommand(f"corrupt command of kind {number}: unsupported type in node details")
    return command


class Written(Value, frozen=True):
    """The command changed the state at `index`. `tokens` are the tokens that it stored."""

    index: int
    tokens: tuple[Token, ...] = ()


class Unchanged(Value, frozen=True):
    """The command's condition was not met, so nothing changed."""


class Refused(Value, frozen=True):
    """The command was rejected, so nothing changed.

    `text` is Nomad's error message, and `code` is its HTTP status, if any.
    """

    text: str
    code: int | None = None


Outcome = Written | Unchanged | Refused
