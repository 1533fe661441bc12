"""`swimnomad keygen`: a gossip encryption key."""

from __future__ import annotations

import base64
import os
from collections.abc import Iterator

import click

from swimnomad.cli.common.options import json_option

KEY_BYTES = 32
"""AES-256, as `nomad operator keygen` makes them."""


@click.command("keygen")
@json_option
def command() -> Iterator[dict[str, object]]:
    """Print a new gossip encryption key.

    It is the base64 of 32 random bytes: give it to every agent as --encrypt.
    """
    key = base64.b64encode(os.urandom(KEY_BYTES)).decode()
    yield {"Key": key}
    click.echo(key)
