"""Readiness checks for newly started agents, on any backend."""

from collections import Counter
from collections.abc import Awaitable, Callable, Mapping

import trio

from swimnomad.clusters.program_node import NoAnswer
from swimnomad.errors import OperationError

POLL = 0.02
"""Minimum seconds between two polls."""


async def wait_until_complete(
    labels: Mapping[str, str],
    count_alive: Callable[[str], Awaitable[int]],
    introduce: Callable[[str, str], Awaitable[None]],
    timeout: float,
) -> None:
    """Wait until each agent sees all agents with its label as alive.

    Args:
        labels: The memberlist label of each agent, by name.
        count_alive: Returns an agent's alive member count. Raises `NoAnswer` while the agent is
            starting and `OperationError` once it has exited.
        introduce: Makes one agent join another.
        timeout: Overall timeout in seconds.

    Raises:
        OperationError: If an agent exits or the timeout expires.
    """
    sizes = Counter(labels.values())

    async def look() -> dict[str, str]:
        missing: dict[str, str] = {}
        complete: dict[str, str] = {}
        for name, label in labels.items():
            try:
                seen = await count_alive(name)
            except NoAnswer as error:
                missing[name] = f"no answer ({error})"
                continue
            if seen == sizes[label]:
                complete.setdefault(label, name)
                continue
            missing[name] = f"sees {seen} of {sizes[label]} alive"
            if label in complete:
                await introduce(name, complete[label])
        return missing

    await wait_until_ready(look, "the cluster was not ready", timeout)


async def wait_until_ready(
    look: Callable[[], Awaitable[Mapping[str, str]]], problem: str, timeout: float
) -> None:
    """Wait until all agents are ready.

    Args:
        look: Returns the agents that are not ready, each with a reason.
        problem: Prefix of the error message.
        timeout: Timeout in seconds.

    Raises:
        OperationError: If the timeout expires; the message lists the agents and reasons.
    """
    missing: Mapping[str, str] = {}
    with trio.move_on_after(timeout):
        while True:
            begin = trio.current_time()
            missing = await look()
            if not missing:
                return
            # Polling 100 agents takes a second of CPU time, which the starting agents need.
            await trio.sleep(max(POLL, trio.current_time() - begin))
    details = "; ".join(f"{name}: {why}" for name, why in missing.items())
    text = f"{problem} after {timeout:g} s: {details or 'no answer'}"
    raise OperationError(text, may_have_happened=True)
