"""A fake DNS resolver, so that no query leaves the machine."""

import socket
from collections.abc import Sequence
from typing import Any

import trio

UNKNOWN = socket.gaierror(socket.EAI_NONAME, "Name or service not known")
BUSY = socket.gaierror(socket.EAI_AGAIN, "Temporary failure in name resolution")


class Resolver(trio.abc.HostnameResolver):
    """Returns a name's answers in turn and repeats the last; names without answers fail."""

    def __init__(self, **answers: Sequence[Sequence[str] | OSError]) -> None:
        self.answers = {name: list(given) for name, given in answers.items()}
        self.asked: list[str] = []
        trio.socket.set_custom_hostname_resolver(self)

    async def getaddrinfo(
        self,
        host: bytes | None,
        port: bytes | str | int | None,
        family: int = 0,
        type: int = 0,  # noqa: A002 - as the system's
        proto: int = 0,
        flags: int = 0,
    ) -> Any:
        await trio.lowlevel.checkpoint()
        assert host is not None
        self.asked.append(host.decode())
        answers = self.answers[host.decode()]
        if not answers:
            await trio.sleep_forever()
        answer = answers.pop(0) if len(answers) > 1 else answers[0]
        if isinstance(answer, OSError):
            raise answer
        return [(0, 0, 0, "", (one, port)) for one in answer]

    async def getnameinfo(self, sockaddr: object, flags: int) -> tuple[str, str]:
        raise AssertionError("nobody asks this")
