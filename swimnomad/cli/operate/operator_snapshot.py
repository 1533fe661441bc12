"""`swimnomad operator snapshot`: backups of what the servers of a region keep together."""

from __future__ import annotations

import os
import time
from pathlib import Path
from typing import TYPE_CHECKING

import click

from swimnomad.cli.common.options import agent_options, json_option, stale_option

if TYPE_CHECKING:
    from swimnomad.cli.common.client import AgentClient, Answers
    from swimnomad.nomad.state.archive import Backup

SNAPSHOT = "/v1/operator/snapshot"
RESTORE_TIMEOUT = 330.0
"""Seconds. Above what the leader takes at most."""


@click.group("snapshot")
def group() -> None:
    """Save, show and restore the state of the servers: nodes, ACLs and autopilot."""


@group.command("save")
@click.argument("file", type=click.Path(path_type=Path), required=False)
@stale_option
@agent_options
def save(*, agent: AgentClient, stale: bool, file: Path | None) -> Answers:
    """Write a snapshot to FILE, which must not exist yet.

    Without FILE it is called nomad-state-DATE-SECONDS.snap. It holds the secrets of all tokens, and
    only its owner may read it.
    """
    from swimnomad.cli.common.failures import writing
    from swimnomad.errors import UsageError
    from swimnomad.live.runtime.whole_file import write_whole

    path = file or Path(time.strftime(f"nomad-state-%Y%m%d-{int(time.time())}.snap"))
    if os.path.lexists(path):
        raise UsageError(f"{path} exists already: name a new file")
    data = agent.download(SNAPSHOT, [("stale", "")] if stale else ())
    _read(data, "the answer")
    with writing(path):
        write_whole(path, data)
    yield {"File": str(path), "Bytes": len(data)}
    click.echo(f"State file written to {path}")


@group.command("inspect")
@click.argument("file", type=click.Path(path_type=Path))
@json_option
def inspect(*, file: Path) -> Answers:
    """Check a snapshot and show what it holds; no agent is asked."""
    from swimnomad.cli.common.failures import CheckFailed
    from swimnomad.cli.common.output import echo_pairs
    from swimnomad.nomad.state.snapshot import DamagedSnapshot, read_image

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
    """Let a snapshot replace the state of all servers of the region.

    Whatever was written since it was saved is lost, tokens included. The servers themselves, and
    who takes part in Raft, stay as they are.
    """
    data = _bytes_of(file)
    _read(data, file)
    yield agent.order(SNAPSHOT, body=data, timeout=RESTORE_TIMEOUT)
    click.echo("Snapshot restored")


def _bytes_of(path: Path) -> bytes:
    """The contents of a file that is no longer than a snapshot may be."""
    from swimnomad.errors import UsageError, error_text
    from swimnomad.nomad.state.archive import ARCHIVE_BYTES_MAX

    try:
        if path.exists() and not path.is_file():  # a pipe might never end
            raise UsageError(f"{path} is no file")
        with path.open("rb") as file:
            return file.read(ARCHIVE_BYTES_MAX + 1)
    except OSError as error:
        raise UsageError(f"{path} cannot be read: {error_text(error)}") from None


def _read(data: bytes, source: object) -> Backup:
    """The snapshot in these bytes, which came from `source`."""
    from swimnomad.cli.common.failures import CheckFailed
    from swimnomad.nomad.state.archive import BadArchive, unpack

    try:
        return unpack(data)
    except BadArchive as error:
        raise CheckFailed(f"{source}: {error}") from None
