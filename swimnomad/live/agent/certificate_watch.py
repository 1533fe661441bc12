"""Warnings about the agent's own expiring certificates, which peers would reject."""

import time
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from typing import Final

import trio

from swimnomad.live.logs.log import Level, LogWriter
from swimnomad.live.runtime.throttle import Throttle
from swimnomad.live.tls.contexts import AgentTls

MODULE: Final = "agent"
LOOK_INTERVAL: Final = 60.0
SOON_FRACTION: Final = 0.05
"""Renewal is overdue once less than this fraction of a certificate's lifetime remains."""
SOON_MAX: Final = timedelta(days=30)
"""Maximum advance notice of a certificate's expiry."""
SOON_INTERVAL: Final = 86_400.0
EXPIRED_INTERVAL: Final = 3_600.0
"""Seconds between repeated warnings."""
_CERTIFICATES_MAX: Final = 32


class CertificateWatch:
    """Checks an agent's certificates periodically and after every reload."""

    def __init__(
        self, tls: AgentTls, write: LogWriter, wall_time: Callable[[], float] = time.time
    ) -> None:
        self._tls = tls
        self._write = write
        self._wall_time = wall_time
        self._expiring = Throttle(SOON_INTERVAL, _CERTIFICATES_MAX)
        self._invalid = Throttle(EXPIRED_INTERVAL, _CERTIFICATES_MAX)
        tls.on_change = self.look

    async def run(self) -> None:
        """Check the certificates periodically until cancelled."""
        while True:
            self.look()
            await trio.sleep(LOOK_INTERVAL)

    def look(self) -> None:
        """Log a warning for each problem that was not logged recently."""
        seconds = self._wall_time()
        now = datetime.fromtimestamp(seconds, UTC)
        for one in self._tls.own:
            life = one.not_after - one.not_before
            throttle, at = self._invalid, one.not_after
            if now >= one.not_after:
                text, key = "TLS certificate has expired", "expired"
            elif now < one.not_before:
                text, key, at = "TLS certificate is not valid yet", "valid_from", one.not_before
            elif one.not_after - now < min(life * SOON_FRACTION, SOON_MAX):
                text, key = "TLS certificate will expire soon", "expires"
                throttle = self._expiring
            else:
                continue
            if throttle.admit((one, text), seconds) is not None:
                pairs = {"file": one.file, key: f"{at:%Y-%m-%d %H:%M:%S} UTC"}
                self._write(Level.WARN, MODULE, text, **pairs)
