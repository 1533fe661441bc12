"""Waits for agents that have just started, wherever they run."""

from __future__ import annotations

from collections import Counter
from collections.abc import Awaitable, Callable, Mapping

import trio

from swimnomad.base.names import Address
from swimnomad.errors import OperationError
from swimnomad.live.cluster.http_probe import NoAnswer, ask

_POLL = 0.02


async def wait_until_complete(
    labels: Mapping[str, str],
    count_alive: Callable[[str], Awaitable[int]],
    introduce: Callable[[str, str], Awaitable[None]],
    timeout: float,
) -> None:
    """Wait until each agent sees all others of its label alive.

    Args:
        labels: Name of each agent to its memberlist label.
        count_alive: How many members an agent sees alive. Raises `NoAnswer` while it is starting,
            and `OperationError` once it has stopped.
        introduce: Lets an agent join another one; see `http_probe.introduce`.
        timeout: Seconds for all of them.

    Raises:
        OperationError: If one stops meanwhile, or the time is over; says which agents are not
            ready, and why.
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
        look: Name of each agent that is not ready to the reason.
        problem: Begins the message of the error.
        timeout: Seconds.

    Raises:
        OperationError: If the time is over; says which agents are not ready, and why.
    """
    missing: Mapping[str, str] = {}
    with trio.move_on_after(timeout):
        while True:
            begin = trio.current_time()
            missing = await look()
            if not missing:
                return
            # Asking a hundred agents takes a second of processor time, which starting ones need.
            await trio.sleep(max(_POLL, trio.current_time() - begin))
    details = "; ".join(f"{name}: {why}" for name, why in missing.items())
    text = f"{problem} after {timeout:g} s: {details or 'no answer'}"
    raise OperationError(text, may_have_happened=True)


async def wait_for_answer(
    name: str, http: Address, check_running: Callable[[str], Awaitable[None]], timeout: float
) -> None:
    """Wait until an agent answers.

    Raises:
        OperationError: If it does not in time, or `check_running` finds that it has stopped.
    """
    with trio.move_on_after(timeout):
        while True:
            try:
                await ask(http, "/v1/agent/self")
                return
            except NoAnswer:
                await check_running(name)
                await trio.sleep(_POLL)
    raise OperationError(f"node {name} did not answer after {timeout:g} s", may_have_happened=True)
