"""Joining in the background until it works.

Every attempt resolves names again, since their addresses change when containers are replaced. One
name for all servers also resolves to the agent itself, and the first agent to start finds no other
server behind it. Nomad counts that as a success and stops, so several agents that start together
may each stay alone; here joining goes on, and no attempt is used up.

Source: nomad v1.0.4, command/agent/retry_join.go, RetryJoin.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence

import trio

from swimnomad.base.durations import duration_text
from swimnomad.live.logs.log import Level, LogWriter
from swimnomad.nomad.config.blocks import CLOUD_MARK, ServerJoin
from swimnomad.nomad.gossip.joining import JoinReport

MODULE = "agent.joiner"

Join = Callable[[Sequence[str]], Awaitable[JoinReport]]
"""One attempt at all the addresses."""
ALONE = "only this agent answers at the addresses to join, waiting for others"


async def retry_join(
    join: Join, joining: ServerJoin, log: LogWriter, is_alone: Callable[[], bool]
) -> bool:
    """Join until another agent answers; False when the attempts are used up.

    Args:
        join: Makes one attempt.
        joining: `retry_max` 0 means for ever; with n there are n + 1 attempts in all.
        log: Takes what becomes of them.
        is_alone: Whether this agent knows of no other after an attempt that succeeded.
    """
    # Keys to a cloud's API stand in such texts, so they are neither tried nor logged.
    addresses = tuple(text for text in joining.retry_join if not text.startswith(CLOUD_MARK))
    if not addresses:
        return True
    log(Level.INFO, MODULE, "starting retry join", servers=" ".join(addresses))
    attempts = 0
    has_said_alone = False
    while True:
        report = await join(addresses)
        if not report.error and is_alone():
            if not has_said_alone:
                log(Level.INFO, MODULE, ALONE)
            has_said_alone = True
            await trio.sleep(joining.retry_interval)
            continue
        if not report.error:
            log(Level.INFO, MODULE, "retry join completed", initial_servers=report.joined)
            return True
        attempts += 1
        if joining.retry_max > 0 and attempts > joining.retry_max:
            log(Level.ERROR, MODULE, "max join retry exhausted, exiting")
            return False
        retry = duration_text(joining.retry_interval)
        log(Level.WARN, MODULE, "join failed", error=report.error, retry=retry)
        await trio.sleep(joining.retry_interval)
