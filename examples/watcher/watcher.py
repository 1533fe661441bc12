"""Pages if a Nomad cluster has had too few servers, or no leader, for 15 s.

python watcher.py 3 http://s1:4646 http://s2:4646 http://s3:4646
"""

import sys
import time
from collections.abc import Callable, Sequence

import httpx

PAGE_AFTER = 15.0
"""Seconds for which a problem must last, so that a short outage wakes nobody."""
TIMEOUT = 2.0


class Watcher:
    """Asks the servers in turn. A test passes its own `clock`, which may be simulated."""

    def __init__(
        self,
        wanted: int,
        clients: Sequence[httpx.Client],
        page: Callable[[str], object],
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._wanted, self._clients, self._page, self._clock = wanted, clients, page, clock
        self._since: float | None = None
        self._has_paged = False

    def poll(self) -> None:
        """Look at the cluster once, and page if its problem has lasted long enough."""
        if not (problem := self._problem()):
            self._since, self._has_paged = None, False
        elif self._since is None:
            self._since = self._clock()
        elif self._clock() - self._since >= PAGE_AFTER and not self._has_paged:
            self._has_paged = True
            self._page(problem)

    def _problem(self) -> str:
        for client in self._clients:
            try:
                statuses = _statuses_at(client)
            except httpx.HTTPError:
                continue
            if statuses is not None:
                # Do not wait for `failed`: within seconds, Nomad lists a crashed server as `left`.
                return "too few servers" if statuses.count("alive") < self._wanted else ""
        return "no leader in reach"


def _statuses_at(client: httpx.Client) -> list[str] | None:
    """Return the status of each server; None if this one has no leader, and may be cut off."""
    if not client.get("/v1/status/leader?stale", timeout=TIMEOUT).raise_for_status().json():
        return None
    response = client.get("/v1/agent/members", timeout=TIMEOUT).raise_for_status()
    return [member["Status"] for member in response.json()["Members"]]


def main() -> None:
    """Watch the servers at the URLs in the arguments, and print each page."""
    wanted, *urls = sys.argv[1:]
    clients = [httpx.Client(base_url=url, trust_env=False) for url in urls]
    watcher = Watcher(int(wanted), clients, lambda problem: print(f"PAGE: {problem}", flush=True))
    while True:
        watcher.poll()
        time.sleep(1)


if __name__ == "__main__":
    main()
