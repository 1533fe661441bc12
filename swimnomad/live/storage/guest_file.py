"""The `server/guest` marker file, which exists while a server is a guest of real Nomad servers.

A restarted guest must not advertise itself as a server of their region until it knows who owns the
region now, or their leader would make it a voter. They might all be down when it starts.
"""

from pathlib import Path
from typing import Final

from swimnomad.errors import error_text
from swimnomad.live.logs.log import Level, LogWriter
from swimnomad.live.runtime.whole_file import write_whole

FILE: Final = "guest"


class GuestFile:
    """A server's guest marker; nothing is stored without a data directory.

    Args:
        data_dir: The agent's data directory, or empty if it has none.
        write_log: Receives warnings and errors.
    """

    def __init__(self, data_dir: str, write_log: LogWriter) -> None:
        self.path = Path(data_dir) / "server" / FILE if data_dir else None
        self._write_log = write_log

    @property
    def exists(self) -> bool:
        """Whether this server was a guest when it last ran."""
        return self.path is not None and self.path.exists()

    def warn(self, region: str) -> None:
        """Warn that the marker file is the only remaining evidence that this server is a guest."""
        text = (
            f"region {region} belonged to servers of HashiCorp's Nomad when this server last ran, "
            "and its current owner is unknown. If those servers are gone for good, stop this "
            "server, delete this file, and start it again"
        )
        self._write_log(Level.WARN, "nomad", text, file=str(self.path))

    def keep(self, region: str) -> None:
        """Record that this server is a guest in `region`, or clear the marker if it is empty."""
        if self.path is None or self.exists == bool(region):
            return
        try:
            if region:
                write_whole(self.path, f"{region}\n".encode())
            else:
                self.path.unlink(missing_ok=True)
        except OSError as error:
            text = "failed to update the guest marker file"
            self._write_log(
                Level.ERROR, "nomad", text, file=str(self.path), error=error_text(error)
            )
