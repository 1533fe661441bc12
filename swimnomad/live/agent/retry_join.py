"""Retries joining in the background until it succeeds.

Every attempt resolves the names again, since addresses change when containers are replaced. A name
shared by all servers also resolves to the agent itself, so the first agent to start joins only
itself. Nomad counts that as success, and agents that start together can each end up alone. Here the
agent keeps trying, without counting it as a failed attempt.

Source: nomad v1.0.4, command/agent/retry_join.go, RetryJoin.
"""

from collections.abc import Awaitable, Callable, Sequence

import trio

from swimnomad.base.durations import duration_text
from swimnomad.live.logs.log import Level, LogWriter
from swimnomad.nomad.config.blocks import CLOUD_MARK, ServerJoin
from swimnomad.nomad.gossip.joining import JoinReport

MODULE = "agent.joiner"

Join = Callable[[Sequence[str]], Awaitable[JoinReport]]
"""A function that makes one attempt to join all the addresses."""
ALONE = "all join addresses point to this agent, waiting for other agents"


async def retry_join(
    join: Join, joining: ServerJoin, log: LogWriter, is_alone: Callable[[], bool]
) -> bool:
    """Retry joining until another agent responds; return False if the attempts run out.

    Args:
        join: Makes one attempt.
        joining: The retry settings. `retry_max` n allows n + 1 attempts; 0 means unlimited.
        log: Receives the result of each attempt.
        is_alone: Returns whether the agent still has no peers after a successful attempt.
    """
    # Cloud auto-join strings contain API keys, so they are neither tried nor logged.
    addresses = tuple(text for text in joining.retry_join if not text.startswith(CLOUD_MARK))
    if not addresses:
        return True
    log(Level.INFO, MODULE, "starting retry join", servers=" ".join(addresses))
    attempts = 0
    has_logged_alone = False
    while True:
        report = await join(addresses)
        if not report.error and is_alone():
            if not has_logged_alone:
                log(Level.INFO, MODULE, ALONE)
            has_logged_alone = True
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
