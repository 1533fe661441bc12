"""Waits for the graceful leaves of a modelled cluster."""

import numpy as np

from swimnomad.scenario.backends.shared.virtual_tasks import VirtualAlarm
from swimnomad.sim.model.cluster import ModelCluster


class LeaveWaits:
    """The leaves in progress. Under churn there are hundreds, so all are looked up at once."""

    def __init__(self, cluster: ModelCluster) -> None:
        self._cluster = cluster
        self._awaited: dict[VirtualAlarm, int] = {}

    async def wait_for(self, member: int, limit: float) -> bool:
        """Wait until a member has left, at most until `limit`, and return whether it has."""
        if not self._cluster.have_left(member) and self._cluster.now < limit:
            alarm = VirtualAlarm()
            self._awaited[alarm] = member
            try:
                await alarm.wait(limit)
            finally:
                del self._awaited[alarm]
        return bool(self._cluster.have_left(member))

    def wake_finished(self) -> bool:
        """Wake the tasks whose member has left, and return whether there are any."""
        members = np.fromiter(self._awaited.values(), int, len(self._awaited))
        alarms, finished = list(self._awaited), self._cluster.have_left(members).nonzero()[0]
        for place in finished.tolist():
            alarms[place].ring()
        return bool(len(finished))
