"""`swimnomad keygen`: generate a gossip encryption key."""

import base64
import os
from collections.abc import Iterator

import click

from swimnomad.cli.common.options import json_option

KEY_BYTES = 32
"""Key length for AES-256, the same as in `nomad operator keygen`."""


@click.command("keygen")
@json_option
def command() -> Iterator[dict[str, object]]:
    """Generate a gossip encryption key.

    The key is 32 random bytes in base64. Pass it to every agent with --encrypt.
    """
    key = base64.b64encode(os.urandom(KEY_BYTES)).decode()
    yield {"Key": key}
    click.echo(key)
