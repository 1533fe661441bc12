"""The programs that nodes run on the `hosts` backend: built-in products, or any command."""

from __future__ import annotations

import re
import shlex
from typing import Annotated, ClassVar, Literal

import msgspec

from swimnomad.base.names import Value
from swimnomad.products.catalog import BY_NAME, PRODUCTS
from swimnomad.products.launch import Launcher, LeaderSource, MemberSource
from swimnomad.products.product import Product

BUILT_IN = tuple(product.name for product in PRODUCTS if product.launcher)
"""The products that can be started."""
PLACEHOLDERS = ("name", "number", "address", "port", "seeds", "seed", "peers", "peer", "data")


class Program(Value, frozen=True, kw_only=True, rename="kebab"):
    """A built-in `product`, or a `command` with a way to read its member list."""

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
    env: dict[str, str] = msgspec.field(default_factory=dict)
    directory: str = ""
    """The working directory. The loader resolves it against the file's own directory."""
    timeout: Annotated[float, "duration"] | None = None
    """The time allowed to become ready, and again for all nodes to see each other."""

    @property
    def definition(self) -> Product | None:
        """The built-in product, or None for a command."""
        return BY_NAME.get(self.product)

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
    def features(self) -> frozenset[str]:
        """The optional steps, checks and `cluster` keys that the program supports."""
        launcher = self.launcher
        leader = launcher.leader if launcher else self.leader
        found = {*launcher.requests, *launcher.features} if launcher else set()
        if leader:
            found |= {"raft", "leader", *(["peers"] if leader.peers else [])}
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


OWN_AGENT = Program(product="swimnomad")
