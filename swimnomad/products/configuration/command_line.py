"""Works out from a node's command line which product it runs, and with which settings."""

from __future__ import annotations

import re
from collections.abc import Awaitable, Callable, Mapping, Sequence
from pathlib import Path, PurePosixPath

from swimnomad.errors import OperationError, UsageError
from swimnomad.products.catalog import PRODUCTS
from swimnomad.products.configuration.documents import ConfigDocument, parse_document
from swimnomad.products.configuration.settings import BLOCKS
from swimnomad.products.configuration.values import expanded, values_at
from swimnomad.products.dskit import DSKIT
from swimnomad.products.product import Product
from swimnomad.products.program import Program

ATTACHABLE = {
    name: product
    for product in PRODUCTS
    if product.layout and (product.launcher or product.packets == "tcp")
    for name in (*product.layout.programs, *(product.launcher.binaries if product.launcher else ()))
}
"""The products that can be attached, by the name of their executable."""
_NO_BLOCK = "(?!)"
"""A pattern that matches nothing, since a command line has no blocks."""
ReadFiles = Callable[[str], Awaitable[Mapping[str, str]]]
"""Returns the text of a node's file, or of the files in a directory, by path."""


def product_in(line: str) -> Product | None:
    """Return the product whose agent a command line runs, if any."""
    executable, *arguments = _words(line)
    product = ATTACHABLE.get(executable)
    # The executables of the products with Serf have other subcommands too.
    if product and (not product.serf or arguments[:1] == ["agent"]):
        return product
    return DSKIT if re.search(r" --?memberlist\.", line) else None


def runs_program(program: Program, line: str) -> bool:
    """Return whether a command line runs a product, or the executable of a user's program."""
    if program.command:
        return _words(line)[0] == _words(" ".join(program.command))[0]
    return product_in(line) is program.definition


def _words(line: str) -> list[str]:
    """Return the name of the executable, or of an interpreter's script, and its arguments."""
    line = re.sub(r"^\S*\b(?:python[\d.]*|node|ruby|perl|java) +(?:-\S+ +)*(?=\S)", "", line)
    first, *arguments = line.split() or [""]
    return [PurePosixPath(first).name, *arguments]


async def read_settings(
    line: str, program: Program, read: ReadFiles, environment: Mapping[str, str], notes: list[str]
) -> list[ConfigDocument]:
    """Return the configuration files that a command line names, and then the line itself."""
    command = parse_document(" ".join(line.split()), Path("the command line"), [_NO_BLOCK])
    documents = []
    config_flags = program.definition.joining.config_at if program.definition else ()
    for path in values_at([command], config_flags):
        try:
            for name, text in (await read(path)).items():
                documents.append(parse_document(expanded(text, environment), Path(name), BLOCKS))
        except (OSError, OperationError, UsageError):  # The error may quote a secret.
            notes.append(f"Could not read the settings in {path}, so defaults were assumed.")
    for text in re.findall(r" --?hcl[= ](.*?)(?= --?[a-z]|$)", line):  # Consul's inline settings
        try:
            documents.append(parse_document(text, Path("the -hcl flag.hcl"), BLOCKS))
        except UsageError:
            notes.append("Could not read the settings in -hcl, so defaults were assumed.")
    return [*documents, command]


def is_enabled(documents: Sequence[ConfigDocument], role: str) -> bool:
    """Return whether an agent is configured as a `server` or as a `client`."""
    command_line = documents[-1].text
    if re.search(rf"\s--?(?:{role}|dev)(?:=true)?(?!\S)", command_line):
        return True
    values = (value.lower() for value in values_at(documents, (f"{role}.enabled", role)))
    # Keys match at any depth, so this also finds Consul's `ports.server`.
    switches = [value for value in values if value in ("true", "false")]
    return switches[-1:] == ["true"]
