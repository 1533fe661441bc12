"""The file `server/guest`: there as long as a server is a guest of real Nomad servers.

A guest that starts again must not gossip as a server of their region before it knows whose that is
by now, or their leader gives it a vote. They may all be down at that moment.
"""

from __future__ import annotations

from pathlib import Path
from typing import Final

from swimnomad.errors import error_text
from swimnomad.live.logs.log import Level, LogWriter
from swimnomad.live.runtime.whole_file import write_whole

FILE: Final = "guest"


class GuestFile:
    """The file of a server; without a data directory nothing is kept.

    Args:
        data_dir: Of the agent; empty if it has none.
        write_log: Where problems are logged.
    """

    def __init__(self, data_dir: str, write_log: LogWriter) -> None:
        self.path = Path(data_dir) / "server" / FILE if data_dir else None
        self._write_log = write_log

    @property
    def exists(self) -> bool:
        """Whether this server was a guest when it last ran."""
        return self.path is not None and self.path.exists()

    def warn(self, region: str) -> None:
        """Say that only the file still speaks for its being a guest."""
        text = (
            f"region {region} belonged to servers of HashiCorp's Nomad when this server last ran, "
            "and nobody says whose it is now. If they are gone for good, stop this server, delete "
            "this file, and start it again"
        )
        self._write_log(Level.WARN, "nomad", text, file=str(self.path))

    def keep(self, region: str) -> None:
        """Note that this server is a guest in a region, or with an empty one that it is none."""
        if self.path is None or self.exists == bool(region):
            return
        try:
            if region:
                write_whole(self.path, f"{region}\n".encode())
            else:
                self.path.unlink(missing_ok=True)
        except OSError as error:
            text = "cannot note whose region this is"
            self._write_log(
                Level.ERROR, "nomad", text, file=str(self.path), error=error_text(error)
            )
