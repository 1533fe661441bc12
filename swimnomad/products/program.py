"""The programs that nodes run: built-in products, or any command."""

import os
import re
import shlex
import shutil
from collections.abc import Sequence
from pathlib import Path
from typing import Annotated, ClassVar, Literal

import msgspec

from swimnomad.base.texts import printable
from swimnomad.base.values import REDACTED, Value
from swimnomad.errors import UsageError
from swimnomad.products.launch import Launcher, LeaderSource, MemberSource, Placeholders, expand
from swimnomad.products.product import Product
from swimnomad.products.swimnomad_agent import SWIMNOMAD
lazy from swimnomad.base.children import scripts_directory  # Most runs have no program.
lazy from swimnomad.products.catalog import BY_NAME

SEEDS_MAX = 3
"""Number of nodes in `{seeds}`."""
ENVIRONMENT = "environment"
"""The value of `env-from` that names no file."""
PLACEHOLDERS = ("name", "number", "address", "port", "seeds", "seed", "peers", "peer", "data")


class Program(Value, frozen=True, kw_only=True, rename="kebab"):
    """A built-in `product`, or a `command` that may have a member list."""

    SHORT: ClassVar[str] = "product"
    product: str = ""
    """A built-in product, a name from `cluster.programs`, or a file with a program."""
    binary: str = ""
    """The product's executable. The default is found on PATH."""
    args: tuple[str, ...] = ()
    """Extra arguments for the product."""
    command: tuple[str, ...] = ()
    port: int = 7946
    """The command's gossip port, used in seed addresses."""
    members: MemberSource = MemberSource()
    leader: LeaderSource | None = None
    leave_signal: Literal["TERM", "INT", "HUP", "QUIT", "USR1", "USR2"] = "TERM"
    """The signal that makes the command leave the cluster and exit."""
    test: bool = False
    """Whether the command is a test, which starts after the other nodes and must exit with 0."""
    stdin: Literal["empty", "open"] = "empty"
    """Whether a read of the command's standard input ends at once, or waits forever."""
    restart_after: Annotated[float, "duration"] | None = None
    """The time after which the command starts again if it exits. By default, that is an error."""
    env: dict[str, str] = msgspec.field(default_factory=dict)
    env_from: str = ""
    """The file in `directory` that has the masked values of `env`, or `environment`. The loader
    sets it to the file that has the program."""
    directory: str = ""
    """The working directory. The loader resolves it against the file's own directory."""
    timeout: Annotated[float, "duration"] | None = None
    """The time allowed to become ready, and again for all nodes to see each other."""

    @property
    def definition(self) -> Product | None:
        """The built-in product, or None for a command."""
        # A run without a product does not need to import the others.
        return SWIMNOMAD if self.product == SWIMNOMAD.name else BY_NAME.get(self.product)

    @property
    def launcher(self) -> Launcher | None:
        """How to run the built-in product, or None for a command."""
        return self.definition.launcher if self.definition else None

    @property
    def title(self) -> str:
        """The program's name in messages."""
        if self.definition:
            return self.definition.title
        # Include the script of an interpreter, as in `python3 node.py`.
        script = [word for word in self.command[1:2] if re.fullmatch(r"[\w.][\w./-]{0,39}", word)]
        return f"`{shlex.join([*self.command[:1], *script])}`"

    @property
    def is_tool(self) -> bool:
        """Whether it is a command that reports neither a member list nor a leader."""
        return bool(self.command) and self.members == MemberSource() and not self.leader

    @property
    def features(self) -> frozenset[str]:
        """The optional steps, checks and `cluster` keys that the program supports."""
        launcher = self.launcher
        leader = launcher.leader if launcher else self.leader
        found = {*launcher.requests, *launcher.features} if launcher else set()
        if launcher and launcher.queues:
            found.add("queues")
        if launcher and launcher.ring:
            found |= {"ring-quorum", "unhealthy-entries"}
        if leader:
            found |= {"raft", "leader", "leader-changes", *(["peers"] if leader.peers else [])}
        return frozenset(found)

    @property
    def commands(self) -> list[str]:
        """The command lines that the program's author controls, quoted for display."""
        # A directory alone can substitute code: Python imports from its working directory.
        is_custom = self.binary or self.args or self.env or self.directory
        start = self.command or ((self.binary or self.product, *self.args) if is_custom else ())
        lines = [
            (*(f"{name}={value}" for name, value in self.env.items()), *start),
            self.members.command,
            self.leader.command if self.leader else (),
        ]
        return [shlex.join(line) for line in lines if line]

    @property
    def masked_variables(self) -> list[str]:
        """The names in `env` whose values must still be looked up."""
        return [name for name, text in self.env.items() if self.env_from and text == REDACTED]

    def environment(self, values: Placeholders) -> dict[str, str]:
        """Return `env` with its placeholders replaced, and with masked values from our own.

        Raises:
            UsageError: If one is not set, which can happen on a remote worker.
        """
        variables = {name: ",".join(expand([text], values)) for name, text in self.env.items()}
        try:
            return variables | {name: os.environ[name] for name in self.masked_variables}
        except KeyError as error:
            raise UsageError(f"the environment variable {error} is not set") from None

    def check_directory(self) -> None:
        """Raise `UsageError` if the working directory is missing."""
        if self.directory and not Path(self.directory).is_dir():
            raise UsageError(printable(f"the directory {self.directory} does not exist"))

    def find(self, name: str) -> str:
        """Return the path of an executable, looking where the program's process would.

        What is not on `PATH` may be in swimnomad's own virtual environment.

        Raises:
            UsageError: If there is none.
        """
        words = name.split()
        is_command_line = len(words) > 1 and self.command == (name,)
        list_hint = (
            f"; write the command as a list: [{', '.join(words)}]" if is_command_line else ""
        )
        if "/" not in name:
            for directories in (self.env.get("PATH"), scripts_directory()):
                if path := shutil.which(name, path=directories):
                    return os.path.abspath(path)
            hint = f"; write ./{name}" if Path(self.directory, name).is_file() else ""
            raise UsageError(printable(f"cannot find {name} on PATH{hint or list_hint}"))
        path = os.path.abspath(Path(self.directory, os.path.expanduser(name)))
        if not shutil.which(path):
            why = "not an executable file" if os.path.exists(path) else "no such file"
            raise UsageError(printable(f"cannot run {path}: {why}{list_hint}"))
        return path


OWN_AGENT = Program(product=SWIMNOMAD.name)


def node_values(
    name: str,
    index: int,
    host: str,
    port: int,
    data: Path,
    seeds: Sequence[str],
    peers: Sequence[str],
) -> Placeholders:
    """Return the value of each of `PLACEHOLDERS` for one start of a node. `index` counts from 0."""
    return {
        **{"name": name, "number": str(index + 1), "data": str(data)},
        **{"address": host, "port": str(port)},
        **{"seeds": ",".join(seeds), "peers": ",".join(peers), "seed": seeds, "peer": peers},
    }
