"""The file with which an operator who has lost the first management token makes a second one.

`PUT /v1/acl/bootstrap` is refused once it was done, and names a reset index. An operator who writes
that number into `server/acl-bootstrap-reset` in the leader's data directory can do it once more.
The number changes with each bootstrap, so that a file that is left behind allows nothing.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from pathlib import Path

from swimnomad.base.texts import read_text
from swimnomad.errors import UsageError
from swimnomad.live.logs.log import Level
from swimnomad.nomad.config.agent import AgentConfig

RESET_FILE = "acl-bootstrap-reset"
_BYTES_MAX = 1_000
_INDEX_MAX = 2**64 - 1


def reset_index(config: AgentConfig, write_log: Callable[..., None]) -> int:
    """The number in the file; 0 if there is none."""
    if not config.durable_dir:
        return 0
    path = Path(config.durable_dir) / "server" / RESET_FILE
    if not path.exists():
        return 0
    try:
        text = read_text(path, _BYTES_MAX)
    except UsageError as error:
        write_log(Level.ERROR, "nomad.acl", "failed to read bootstrap file", error=str(error))
        return 0
    found = re.match(r"\s*\+?([0-9]{1,20})(?![0-9])", text)
    if found is None or int(found[1]) > _INDEX_MAX:
        problem = "found no number; allowed is the reset index that the refusal names"
        write_log(
            Level.ERROR, "nomad.acl", "failed to parse bootstrap file", path=path, error=problem
        )
        return 0
    return int(found[1])
