"""Waiting for a force-leave with prune to complete.

A failed or left member is removed immediately. A live member is first marked as leaving, and is
removed only after it has had time to refute. Serf's call blocks for that time, so its caller never
sees the member as leaving afterwards.

Source: serf v0.9.5, serf/serf.go, handlePrune.
"""

from swimnomad.nomad.process.services import Services
from swimnomad.protocol.serf.events import Status
from swimnomad.protocol.serf.node import SerfNode

POLL_INTERVAL = 0.05
TIMER_MARGIN = 1.0
"""Allowance in seconds for timer delays on a busy machine."""


async def wait_until_pruned(name: str, serf: SerfNode, services: Services) -> None:
    """Wait until the member is removed, refutes, or runs out of time to refute."""
    may_refute = serf.config.swim.compat == "safe"  # Serf removes it in any case.
    delay = serf.config.broadcast_timeout + serf.config.leave_propagate_delay
    deadline = services.now() + delay + TIMER_MARGIN
    while services.now() < deadline:
        member = serf.members.get(name)
        if member is None or (may_refute and member.status is Status.ALIVE):
            return
        await services.sleep(POLL_INTERVAL)
