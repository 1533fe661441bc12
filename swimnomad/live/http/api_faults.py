"""Injects the faults of an agent's HTTP API; see `ApiFault`.

A delay holds back the response, and not the request. So a write takes effect although its client
has timed out, which is the case that a client is most likely to get wrong.
"""

from collections.abc import Mapping
from functools import partial

lazy from starlette.types import ASGIApp, Message, Receive, Scope, Send

from swimnomad.base.faults import OBSERVER_HEADER, ApiFault
from swimnomad.live.http.calls import text_answer
from swimnomad.live.http.sending import ResetConnection, send_answer, unless_gone
from swimnomad.live.runtime.loop import current_loop
lazy from swimnomad.nomad.agent import Agent

ERROR_TEXT = "injected API fault"
HANG_POLL = 0.1
"""Seconds between two looks at whether a hang has ended."""
_CONTROL_PATH = "/v1/swimnomad/faults"
_OBSERVER = OBSERVER_HEADER.encode()


async def serve_with_faults(
    app: ASGIApp, agent: Agent, scope: Scope, receive: Receive, send: Send
) -> None:
    """Pass a request to the application, unless a fault rejects it.

    Raises:
        ResetConnection: If a fault resets the connection.
    """
    if not (faults := _faults_of(agent, scope)):
        await app(scope, receive, send)
        return
    hold = partial(unless_gone, receive, partial(_wait, agent, faults))

    async def send_late(message: Message) -> None:
        if message["type"] == "http.response.start":
            await hold()
        await send(message)

    rejection = next((fault for fault in faults.values() if fault.reset or fault.status), None)
    if rejection is None:
        await app(scope, receive, send_late)
        return
    await hold()
    if rejection.reset:
        raise ResetConnection
    await send_answer(scope, send, text_answer(rejection.status, ERROR_TEXT), {})


def _faults_of(agent: Agent, scope: Scope) -> Mapping[str, ApiFault]:
    """Return the faults that hit a request. The way to remove them must stay open."""
    if scope["type"] != "http" or not agent.config.gossip.allow_faults:
        return {}
    is_observer = any(name == _OBSERVER for name, _ in scope["headers"])
    if is_observer or scope["path"].startswith(_CONTROL_PATH):
        return {}
    return agent.faults.api_faults(scope["path"])


async def _wait(agent: Agent, faults: Mapping[str, ApiFault]) -> None:
    async def sleep(seconds: float) -> None:
        await current_loop().signal().wait(current_loop().now() + seconds)

    if delay := sum(fault.delay for fault in faults.values()):
        await sleep(delay)
    hangs = {name for name, fault in faults.items() if fault.hang}
    while hangs & agent.faults.list_faults().keys():
        await sleep(HANG_POLL)
