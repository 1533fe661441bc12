"""Reads facts from configuration files, command lines, Compose files and Helm values.

Only the given files are read, and variables are not expanded: their values here are not the node's.
"""

from __future__ import annotations

import os
import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from itertools import pairwise
from pathlib import Path

from swimnomad.base.redaction import redact
from swimnomad.errors import UsageError
from swimnomad.products.catalog import BY_NAME
from swimnomad.products.configuration.documents import ConfigDocument, ConfigEntry, parse_document
from swimnomad.products.configuration.settings import BLOCKS, detect_product
from swimnomad.products.product import Product
from swimnomad.tools.diagnose.facts.record import Fact, FactSheet

_Setting = tuple[str, Fact]
"""A dotted key, a flag with one dash or an environment variable, in lower case, with its value."""
_COMMANDS = ("command", "entrypoint", "args", "extraargs")
_NAMES = ("hostname", "container_name", "aliases", "ipv4_address")
_HIDDEN = ("env_file", "extends", "configs", "build", "entrypoint")
"""Keys of a service that may bring settings from elsewhere."""
_CONTAINER = {"ports": ("ports", "-p"), "network": ("network_mode", "-net", "-network")}


def configured_nodes(documents: Sequence[ConfigDocument], product: str | None) -> list[FactSheet]:
    """Return the nodes that the documents describe. Without `product`, it is detected."""
    nodes: list[FactSheet] = []
    used: set[Path] = set()
    for document in documents:
        keys = set(map(_in_service, document.entries))
        is_chart = any(key[1:] == ("replicas",) or key[:1] == ("global",) for key in keys)
        if any(key[1:] == ("image",) for key in keys) and not is_chart:
            used.add(document.path)
            nodes += _services(document, documents, used)
    for document in (one for one in documents if one.path not in used):
        path = document.path
        with suppress(UsageError):
            known = BY_NAME[product] if product else detect_product(path, [document], [])
            if any(entry.path for entry in document.entries):
                nodes.append(_node(str(path), known, _settings(document.entries, path)))
                continue
            line = 1
            for command in re.split(r"(?<!\\)\n(?![ \t]*-)", document.text):
                flags = _settings([ConfigEntry(line, ("command",), command)], path)
                nodes.append(_node(path.stem if line == 1 else f"{path}:{line}", known, flags))
                line += command.count("\n") + 1
    return [node for node in nodes if node.facts.keys() - {"name", "network"}]


def _in_service(entry: ConfigEntry) -> tuple[str, ...]:
    """Return the keys below `services`, which an excerpt or an old Compose file omits."""
    return entry.path[entry.path[:1] == ("services",) :]


def _node(name: str, product: Product, settings: Iterable[_Setting]) -> FactSheet:
    node, all_places = FactSheet(name, product.name, is_running=False), product.joining.places()
    for key, fact in settings:
        for field, places in (all_places | _CONTAINER).items():
            # A plain word such as `name` has other meanings below the top level.
            if any(key == one or (key.endswith(f".{one}") and not one.isalpha()) for one in places):
                node.facts.setdefault(field, []).append(fact)
    node.name = node["name"] or name
    return node


def _settings(entries: Iterable[ConfigEntry], path: Path) -> Iterator[_Setting]:
    """Yield the keys and variables, and then the flags, which take precedence."""

    def setting(key: str, value: str, line: int) -> _Setting:
        value = value.lower() if value.lower() in ("true", "false") else redact(value)[:500]
        return key.lower(), Fact(value, f"{key} = {value}", str(path), line)

    words: list[tuple[str, int]] = []
    for entry in entries:
        key, value = ".".join(entry.path), entry.value
        if key.rpartition(".")[2] in _COMMANDS:
            for line, text in enumerate(value.split("\n"), entry.line):
                words += [(word, line) for word in re.sub(r"""["'\\]""", "", text).split()]
            continue
        if key == "environment":
            key, _, value = value.partition("=")
        yield setting(key.removeprefix("environment."), value, entry.line)
        if key.lower().endswith("_local_config"):  # The images of Consul and Nomad read it.
            with suppress(UsageError):
                inner = parse_document(value, Path("variable.hcl"), BLOCKS).entries
                yield from (setting(".".join(one.path), one.value, entry.line) for one in inner)
    for (word, line), (following, _) in pairwise([*words, ("-", 0)]):
        if word.startswith("-"):
            flag, equals, value = word.lstrip("-").partition("=")
            value = value if equals else "true" if following.startswith("-") else following
            yield setting(f"-{flag}", value, line)


def _long_ports(entries: Iterable[ConfigEntry], lines: Sequence[str]) -> Iterator[ConfigEntry]:
    """Yield a service's ports that use Compose's long syntax, as `TARGET/PROTOCOL`."""
    ports: list[dict[str, ConfigEntry]] = []
    previous = 0
    for entry in (one for one in entries if one.path[:-1] == ("ports",)):
        # Entries have no list positions, so a dash, a brace or a repeated key starts an item.
        has_marker = any(re.match(r"\s*[-{]", line) for line in lines[previous : entry.line])
        if not ports or has_marker or entry.path[-1] in ports[-1]:
            ports.append({})
        ports[-1][entry.path[-1]], previous = entry, entry.line
    for port in (one for one in ports if "target" in one):
        value = "/".join(port[key].value for key in ("target", "protocol") if key in port)
        yield ConfigEntry(port["target"].line, ("ports",), value)


def _services(
    compose: ConfigDocument, documents: Sequence[ConfigDocument], used: set[Path]
) -> Iterator[FactSheet]:
    """Yield the services that run a known product, and add the files they mount to `used`."""
    services: dict[str, list[ConfigEntry]] = defaultdict(list)
    for one in compose.entries:
        if (keys := _in_service(one))[1:]:
            services[keys[0]].append(ConfigEntry(one.line, keys[1:], one.value))
    aliases = (one.value for own in services.values() for one in own if one.path[-1] in _NAMES)
    neighbours = frozenset({*services, *aliases})
    lines = compose.text.split("\n")
    for name, entries in services.items():
        own = list(_settings([*entries, *_long_ports(entries, lines)], compose.path))
        image = dict(own).get("image", Fact("", ""))
        program, _, tag = image.value.rpartition("/")[2].partition(":")
        if program not in BY_NAME or name.startswith("x-"):
            continue
        product = BY_NAME[program]
        volumes = [fact.value for key, fact in own if key.startswith("volumes")]
        sources = {Path(os.path.abspath(compose.path.parent / v.split(":")[0])) for v in volumes}
        given = (Path(fact.value) for key, fact in own if key in product.joining.config_at)
        named = {path.name for path in given if path.suffix not in ("", ".d")}
        mounted: list[_Setting] = []
        for document in documents:
            path = Path(os.path.abspath(document.path))
            is_read = path.parent in sources and (path.name in named or not named)
            if document is not compose and (path in sources or is_read):
                used.add(document.path)
                mounted += _settings(document.entries, document.path)
        node = _node(name, product, [*mounted, *own])
        node.facts["version"] = [image._replace(value=tag)]
        node.name, node.project, node.neighbours = name, str(compose.path), neighbours
        has_files = any("data" not in volume for volume in volumes) and product.joining.config_at
        node.is_complete = not has_files and not any(
            key.partition(".")[0] in _HIDDEN or key in product.joining.config_at for key, _ in own
        )
        yield node
