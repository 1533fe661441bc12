"""`swimnomad operator snapshot`: back up and restore the replicated state of a region."""

import time
from pathlib import Path

import click

from swimnomad.base import output_kinds
from swimnomad.base.outputs import Output, check_outputs, write_output
from swimnomad.cli.common.failures import CheckFailed, writing
from swimnomad.cli.common.options import agent_options, json_option, stale_option
from swimnomad.errors import UsageError, error_text
lazy from swimnomad.cli.common.client import AgentClient, Answers
lazy from swimnomad.cli.common.output import echo_pairs
lazy from swimnomad.nomad.state.archive import ARCHIVE_BYTES_MAX, Backup, BadArchive, unpack
lazy from swimnomad.nomad.state.snapshot import DamagedSnapshot, read_image

SNAPSHOT = "/v1/operator/snapshot"
RESTORE_TIMEOUT = 330.0
"""Response timeout in seconds for a restore, longer than the leader's own limit."""


@click.group("snapshot")
def group() -> None:
    """Save, inspect and restore snapshots of the server state."""


@group.command("save")
@click.argument("file", type=click.Path(path_type=Path), required=False)
@stale_option
@agent_options
def save(*, agent: AgentClient, stale: bool, file: Path | None) -> Answers:
    """Save a snapshot of the nodes, ACLs and autopilot settings.

    FILE must not exist, and defaults to nomad-state-DATE-SECONDS.snap. It contains the secrets of
    all tokens, so it is readable only by its owner.
    """
    path = file or Path(time.strftime(f"nomad-state-%Y%m%d-{int(time.time())}.snap"))
    check_outputs([], [Output("FILE", path, output_kinds.SNAPSHOT)])
    data = agent.download(SNAPSHOT, [("stale", "")] if stale else ())
    _read(data, "the downloaded snapshot")
    with writing(path):
        write_output(path, output_kinds.SNAPSHOT, data)
    yield {"File": str(path), "Bytes": len(data)}
    click.echo(f"State file written to {path}")


@group.command("inspect")
@click.argument("file", type=click.Path(path_type=Path))
@json_option
def inspect(*, file: Path) -> Answers:
    """Verify a snapshot file and summarize its contents."""
    backup = _read(_bytes_of(file), file)
    try:
        image = read_image(backup.state)
    except DamagedSnapshot as error:
        raise CheckFailed(f"{file}: {error}") from None
    found: dict[str, object] = {
        "ID": backup.description.id,
        "Size": backup.description.size,
        "Index": backup.description.index,
        "Term": backup.description.term,
        "Version": backup.description.version,
        "Nodes": len(image.nodes),
        "Policies": len(image.policies),
        "Tokens": len(image.all_tokens),
    }
    yield found
    echo_pairs(found.items())


@group.command("restore")
@click.argument("file", type=click.Path(path_type=Path))
@agent_options
def restore(*, agent: AgentClient, file: Path) -> Answers:
    """Restore the state of all servers in the region from a snapshot.

    All changes since the snapshot are lost, including tokens. The Raft configuration is unchanged.
    """
    data = _bytes_of(file)
    _read(data, file)
    yield agent.write(SNAPSHOT, body=data, timeout=RESTORE_TIMEOUT)
    click.echo("Snapshot restored")


def _bytes_of(path: Path) -> bytes:
    """Read a snapshot file, stopping one byte past the maximum snapshot size."""
    try:
        if path.exists() and not path.is_file():  # Reading a pipe could block forever.
            raise UsageError(f"{path} is not a regular file")
        with path.open("rb") as file:
            return file.read(ARCHIVE_BYTES_MAX + 1)
    except OSError as error:
        raise UsageError(f"{path} cannot be read: {error_text(error)}") from None


def _read(data: bytes, source: object) -> Backup:
    """Unpack a snapshot archive, naming `source` in any error."""
    try:
        return unpack(data)
    except BadArchive as error:
        raise CheckFailed(f"{source}: {error}") from None
