"""The ACL bootstrap reset file, for an operator who has lost the initial management token.

A second `PUT /v1/acl/bootstrap` is rejected with a reset index. Writing that number to
`server/acl-bootstrap-reset` in the leader's data directory allows one more bootstrap. The index
changes with each bootstrap, so a leftover file is harmless.
"""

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
    """Return the index in the reset file, or 0 if the file is missing or invalid."""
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
        problem = "expected an integer: the reset index from the bootstrap error"
        write_log(
            Level.ERROR, "nomad.acl", "failed to parse bootstrap file", path=path, error=problem
        )
        return 0
    return int(found[1])
