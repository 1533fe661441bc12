"""Works out from a node's command line which product it runs, and with which settings."""

from __future__ import annotations

import re
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path, PurePosixPath

from swimnomad.errors import OperationError, UsageError
from swimnomad.products.catalog import PRODUCTS
from swimnomad.products.configuration.documents import ConfigDocument, parse_document
from swimnomad.products.configuration.settings import BLOCKS, configuration_in
from swimnomad.products.configuration.values import expanded, last_value, values_at
from swimnomad.products.dskit import DSKIT
from swimnomad.products.product import Product
from swimnomad.products.program import OWN_AGENT, Program
from swimnomad.scenario.spec.cluster import ScenarioCluster

ATTACHABLE = {
    name: product
    for product in PRODUCTS
    if product.layout and (product.launcher or product.packets == "tcp")
    for name in (*product.layout.programs, *(product.launcher.binaries if product.launcher else ()))
}
"""The products that can be attached, by the name of their executable."""
ReadFiles = Callable[[str], Awaitable[Mapping[str, str]]]
"""Returns the text of a node's file, or of the files in a directory, by path."""


def product_in(line: str) -> Product | None:
    """Return the product whose agent a command line runs, if any."""
    first, *arguments = _words(line)
    product = ATTACHABLE.get(first)
    if product and (not product.serf or "agent" in arguments[:1]):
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
    command = parse_document(" ".join(line.split()), Path("the command line"), ["(?!)"])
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
    is_flag = re.search(rf"\s--?(?:{role}|dev)(?:=true)?(?!\S)", documents[-1].text) is not None
    return is_flag or last_value(documents, (f"{role}.enabled", role)).lower() == "true"


def timings_of(
    documents: Sequence[ConfigDocument], program: Program, notes: list[str]
) -> ScenarioCluster:
    """Return a cluster with the profile and the settings of a node."""
    product = program.definition
    if product is None:
        notes.append(f"Assumed that {program.title} has memberlist's LAN timings.")
        return ScenarioCluster(profile="lan")
    is_own = product is OWN_AGENT.definition
    profile, settings, scale = product.profile, {}, 1.0
    try:
        config = configuration_in(documents, documents[0].path, product)
        profile, settings = config.profile, config.settings
        notes += [one for one in config.notes if "; assumed " in one]
    except UsageError:
        notes.append(
            f"Could not read the gossip settings, so those of {product.title} were assumed."
        )
    flag = last_value(documents, ("-profile",))
    if protocol := re.fullmatch("[23]", last_value(documents, ("-raft-protocol",))):
        settings["raft_protocol"] = int(protocol[0])
    with suppress(ValueError):
        scale = float(last_value(documents, ("gossip.scale",)) if is_own else 1)
    return ScenarioCluster(
        product="" if is_own else product.name,
        profile=next((one for one in product.profiles if one == flag), profile),
        scale=scale,
        overrides=settings,
    )
