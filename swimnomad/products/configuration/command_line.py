"""Works out from a node's command line which product it runs, and with which settings."""

import re
from collections.abc import Awaitable, Callable, Mapping, Sequence
from pathlib import Path, PurePosixPath

from swimnomad.errors import OperationError, UsageError
from swimnomad.products.catalog import PRODUCTS
from swimnomad.products.configuration.documents import ConfigDocument, parse_document
from swimnomad.products.configuration.settings import BLOCKS
from swimnomad.products.configuration.values import expanded, flag_values, values_at
from swimnomad.products.dskit import DSKIT
from swimnomad.products.joining import Joining
from swimnomad.products.product import Product
from swimnomad.products.program import Program


def _executables(product: Product) -> tuple[str, ...]:
    launcher = product.launcher
    return launcher.binaries if launcher and not launcher.title else ()


ATTACHABLE = {
    name: product
    for product in PRODUCTS
    if product.layout and (product.launcher or product.dskit)
    for name in (*product.layout.programs, *_executables(product))
}
"""The products that can be attached, by the name of their executable."""
_NO_BLOCK = "(?!)"
"""A pattern that matches nothing, since a command line has no blocks."""
_ONE_SHOT_FLAGS = ("health", "help", "version", "verify-config")
"""Flags with which a product's executable exits at once, as in a health check."""
_INLINE_HCL = re.compile(r" --?hcl[= ](.*?)(?= --?[a-z]|$)")
"""Consul's flag for settings in HCL."""
_EMULATOR = re.compile(r"rosetta|qemu-\w+(?:-static)?")
ReadFiles = Callable[[str], Awaitable[Mapping[str, str]]]
"""Returns the text of a node's file, or of the files in a directory, by path."""


def product_in(line: str) -> Product | None:
    """Return the product whose agent a command line runs, if any."""
    if has_switch(line, *_ONE_SHOT_FLAGS):
        return None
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


def without_emulator(line: str) -> str:
    """Return the command line of a process that may run under Rosetta or QEMU."""
    words = line.split()
    names = [PurePosixPath(word).name for word in words[:3]]
    if len(names) < 2 or not _EMULATOR.fullmatch(names[0]):
        return line
    # binfmt_misc can pass the original argv[0] after the path of the executable.
    is_repeated = len(names) == 3 and names[1] == names[2]
    arguments = words[3:] if is_repeated else words[2:]
    return " ".join([words[1], *arguments])


def has_switch(line: str, *names: str) -> bool:
    """Return whether a command line turns on any of these Boolean flags."""
    return re.search(rf"\s--?(?:{'|'.join(names)})(?:=true)?(?!\S)", line) is not None


def _words(line: str) -> list[str]:
    """Return the name of the executable, or of an interpreter's script, and its arguments."""
    line = re.sub(r"^\S*\b(?:python[\d.]*|node|ruby|perl|java) +(?:-\S+ +)*(?=\S)", "", line)
    first, *arguments = line.split() or [""]
    return [PurePosixPath(first).name, *arguments]


async def read_settings(
    line: str,
    program: Program,
    read: ReadFiles,
    environment: Mapping[str, str],
    notes: list[str],
    *,
    allows_empty: bool = False,
) -> list[ConfigDocument]:
    """Return the configuration files that a command line names, and then the line itself.

    `allows_empty` is that of `expanded`.
    """
    flags = _INLINE_HCL.sub("", line)
    command = parse_document(" ".join(flags.split()), Path("the command line"), [_NO_BLOCK])
    documents = []
    joining = program.definition.joining if program.definition else Joining()
    if joining.dev_config and has_switch(line, "dev"):
        documents.append(parse_document(joining.dev_config, Path("the -dev flag.hcl"), BLOCKS))
    unread = []  # Only the names, since an error may quote a secret.
    for path in flag_values(command, joining.config_at):
        try:
            texts = await read(path)
        except OSError, OperationError, UsageError:
            unread.append(path)
            continue
        for name, text in texts.items():
            content = expanded(text, environment, allows_empty=allows_empty)
            try:
                documents.append(parse_document(content, Path(name), BLOCKS))
            except UsageError:
                unread.append(name)
    for text in _INLINE_HCL.findall(line):
        try:
            documents.append(parse_document(text, Path("the -hcl flag.hcl"), BLOCKS))
        except UsageError:
            unread.append("-hcl")
    notes += [
        f"Could not read the settings in {name}, so defaults were assumed." for name in unread
    ]
    return [*documents, command]


def is_enabled(documents: Sequence[ConfigDocument], role: str) -> bool:
    """Return whether an agent is configured as a `server` or as a `client`."""
    if has_switch(documents[-1].text, role, "dev"):
        return True
    values = (value.lower() for value in values_at(documents, (f"{role}.enabled", role)))
    # Keys match at any depth, so this also finds Consul's `ports.server`.
    switches = [value for value in values if value in ("true", "false")]
    return switches[-1:] == ["true"]
