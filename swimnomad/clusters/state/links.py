"""Checks whether servers reach each other's RPC port, which a new election requires.

Followers send each other no Raft messages, so their Raft state does not show that. Neither does
gossip, which uses other ports. Nomad and swimnomad can pass a request on to another server. Consul
cannot, so only a command of the user can test its links.
"""

import re
import shlex
import subprocess
from collections.abc import Mapping, Sequence
from itertools import permutations
from typing import NamedTuple

import trio

from swimnomad.clusters.state.reader import StateReader
from swimnomad.errors import UsageError
from swimnomad.live.runtime.nurseries import run_for_each
from swimnomad.products.logs.messages import host_of
from swimnomad.products.state.views import NodeView

CONNECT = "nc -z -w 3 {host} {port}"
"""The part of a link check that runs on a server."""
COMMAND_TIME = 15.0
"""Seconds after which a link check is stopped."""
_EXAMPLE = f"--link-check 'ssh {{node}} {CONNECT}'"
_PLAIN_WORD = re.compile(r"[\w:][\w.:-]*", re.ASCII)
"""A value that no program takes for an option, and that no remote shell expands."""


class Link(NamedTuple):
    """Whether one server reaches another."""

    works: bool | None
    """None if that is unknown."""
    problem: str = ""
    """Unless it works, a clause that says what was seen."""
    remedy: str = ""
    """If it is unknown, sentences that say what would decide it."""


Links = Mapping[tuple[str, str], Link]
"""The links by the URLs of their source and their target."""
_UNCHECKED = Link(
    None,
    "their API cannot test the connections between their RPC ports",
    f"Pass a command that connects from one server to another, such as `{_EXAMPLE}`. Or connect"
    " from each of the other voters to the RPC port of each other one by hand, and stop the leader"
    " only if all these connections succeed.",
)


class LinkChecker:
    """Checks the links between the servers of one cluster.

    Args:
        reader: The reader of the cluster.
        command: A command line that succeeds if `{node}` can connect to `{host}` and `{port}`. If
            it is None, the servers' API is used.

    Raises:
        UsageError: If the command is invalid.
    """

    def __init__(self, reader: StateReader, command: str | None = None) -> None:
        assert reader.product.api is not None
        self._reader, self._api = reader, reader.product.api
        self._words = [] if command is None else _split(command)
        self.can_check = bool(self._words or self._api.relay_path)
        """Whether there is any way to test a link."""

    async def check(self, servers: Sequence[NodeView]) -> Links:
        """Return the link from each of these servers to each other one."""
        links: dict[tuple[str, str], Link] = {}

        async def check_pair(pair: tuple[NodeView, NodeView]) -> None:
            source, target = pair
            test = self._run_command if self._words else self._relay
            links[source.url, target.url] = await test(*pair) if self.can_check else _UNCHECKED

        await run_for_each(check_pair, list(permutations(servers, 2)))
        return links

    async def _relay(self, source: NodeView, target: NodeView) -> Link:
        """Make one server open a stream to the RPC port of another."""
        requests = self._reader.requests_to(source)
        is_answered = await requests.relay(self._api.relay_path, target.id)
        if is_answered is not None:
            problem = "" if is_answered else f"{source.name} gets no RPC reply from {target.name}"
            return Link(is_answered, problem)
        path = self._api.relay_path.partition("?")[0]
        return Link(
            None,
            f"{source.name} did not pass on a request to {target.name}"
            f" ({requests.gaps[-1].problem})",
            f"Allow {path} on the servers, which needs {self._api.paths[self._api.relay_path]}.",
        )

    async def _run_command(self, source: NodeView, target: NodeView) -> Link:
        """Run the user's command. If it fails, either the link or the command may be broken."""
        values = {
            "{node}": self._reader.given_name(source.url) or source.name,
            "{host}": host_of(target.raft_address),
            "{port}": target.raft_address.rpartition(":")[2],
        }
        subject = f"the link check from {source.name} to {target.name}"
        # The servers chose these values, and `ssh` passes its arguments to a shell.
        if odd := [value for value in values.values() if not _PLAIN_WORD.fullmatch(value)]:
            problem = f"{subject} was not run, because {odd[0]!r} is not safe in a command"
            return Link(None, problem, "Test the RPC ports by hand before you stop the leader.")
        words = self._words
        for placeholder, value in values.items():
            words = [word.replace(placeholder, value) for word in words]
        if failure := await _failure_of(words):
            return Link(
                None,
                f"{subject} failed (`{shlex.join(words)}`: {failure})",
                "If the command itself works, open the RPC port between these servers before you"
                " stop the leader.",
            )
        return Link(True)


def _split(command: str) -> list[str]:
    """Return the words of a link check, or raise `UsageError`."""
    # Without {node}, the command would test the route from this machine.
    if "{node}" not in command or "{host}" not in command:
        raise UsageError(f"--link-check must contain {{node}} and {{host}}, as in {_EXAMPLE}")
    try:
        return shlex.split(command)
    except ValueError as error:
        raise UsageError(f"--link-check is not a valid command line: {error}") from None


async def _failure_of(words: Sequence[str]) -> str:
    """Run a command, and return why it failed, or "" if it succeeded."""
    try:
        with trio.fail_after(COMMAND_TIME):
            done = await trio.run_process(
                words, stdout=subprocess.DEVNULL, capture_stderr=True, check=False
            )
    except trio.TooSlowError:
        return f"no result within {COMMAND_TIME:g} s"
    except OSError as error:
        return error.strerror or str(error)
    last_line = done.stderr.decode(errors="replace").strip().rpartition("\n")[2]
    return (last_line or f"exit status {done.returncode}") if done.returncode else ""
