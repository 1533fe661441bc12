"""Reads facts from configuration files, command lines, Compose files and Helm values.

Only the given files are read, and variables are not expanded: their values here are not the node's.
"""

import os
import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from itertools import chain, pairwise
from pathlib import Path

from swimnomad.base.redaction import redact
from swimnomad.errors import UsageError
from swimnomad.products.catalog import BY_NAME
from swimnomad.products.configuration.documents import ConfigDocument, ConfigEntry, parse_document
from swimnomad.products.configuration.settings import BLOCKS, detect_product
from swimnomad.products.joining import Fact
from swimnomad.products.product import Product
from swimnomad.tools.diagnose.facts.probe_timing import probe_places
from swimnomad.tools.diagnose.facts.record import NodeFacts, Statement

_Setting = tuple[str, Statement]
_Mounts = dict[Path, dict[int, Path]]
"""For each file or directory that can be mounted, the paths of its documents, by index."""
"""A dotted key, a flag with one dash or an environment variable, in lower case, with its value."""
_COMMANDS = ("command", "entrypoint", "args", "extraargs")
_NAMES = ("hostname", "container_name", "aliases", "ipv4_address")
_UNREADABLE = "(unreadable)"
"""The key that stands for inline configuration that cannot be parsed."""
_HIDDEN = ("env_file", "extends", "configs", "build", "entrypoint", _UNREADABLE)
"""Keys of a service that may bring settings from elsewhere."""
_HCL_FLAG = re.compile(r"""(?<!\S)--?hcl[=\s]+(["']?)(.*?)\1(?=\s+--?[a-z]|\s*$)""", re.DOTALL)
_IMAGE_VARIANT = re.compile(r"(?:-(?:enterprise|fips|ubi|alpine|distroless|linux|amd64|arm64))+$")
_CONTAINER = {
    Fact.PUBLISHED_PORTS: ("ports", "-p"),
    Fact.NETWORK_MODE: ("network_mode", "-net", "-network"),
    Fact.PROFILES: ("profiles",),
}
_INCIDENTAL = {Fact.NODE_NAME, Fact.NETWORK_MODE, Fact.PROFILES}
"""Facts that no check can use by themselves. A node that has only these is dropped."""


def configured_nodes(documents: Sequence[ConfigDocument], product: str | None) -> list[NodeFacts]:
    """Return the nodes that the documents describe. Without `product`, it is detected."""
    nodes: list[NodeFacts] = []
    used = {document.path for document in documents if _is_part_of_state(document)}
    for document in documents:
        if _is_compose(document):
            used.add(document.path)
            nodes += _services(document, documents, used)
    for document in (document for document in documents if document.path not in used):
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
    return [node for node in nodes if node.statements.keys() - _INCIDENTAL]


def _is_part_of_state(document: ConfigDocument) -> bool:
    """Return whether a document has views from a saved state, whose keys resemble settings."""
    return any(entry.path[-2:] == ("raft", "last_log") for entry in document.entries)


def _is_compose(document: ConfigDocument) -> bool:
    """Return whether a document has services with images, and is not the values of a Helm chart."""
    keys = set(map(_in_service, document.entries))
    is_chart = any(key[1:] == ("replicas",) or key[:1] == ("global",) for key in keys)
    return any(key[1:] == ("image",) for key in keys) and not is_chart


def _in_service(entry: ConfigEntry) -> tuple[str, ...]:
    """Return an entry's path without the leading key `services`.

    An excerpt or an old Compose file does not have that key.
    """
    return entry.path[1:] if entry.path[:1] == ("services",) else entry.path


def _node(name: str, product: Product, settings: Iterable[_Setting]) -> NodeFacts:
    all_places = product.joining.places() | _CONTAINER
    all_places[Fact.PROBE_TIMING] = probe_places(product)
    statements: dict[Fact, list[Statement]] = defaultdict(list)
    for key, statement in settings:
        for fact, places in all_places.items():
            # A plain word such as `name` has other meanings below the top level.
            is_nested = any(key.endswith(f".{place}") for place in places if not place.isalpha())
            if key in places or is_nested:
                statements[fact].append(statement)
    node = NodeFacts(name, product.name, is_running=False).read(statements)
    node.name = node.node_name or name
    return node


def _settings(entries: Iterable[ConfigEntry], path: Path) -> Iterator[_Setting]:
    """Yield the keys and variables, and then the flags, which take precedence."""

    def setting(key: str, value: str, line: int) -> _Setting:
        value = value.lower() if value.lower() in ("true", "false") else redact(value)[:500]
        return key.lower(), Statement(value, f"{key} = {value}", str(path), line, key)

    def inline(text: str, line: int) -> list[_Setting]:
        try:
            inner = parse_document(text, Path("inline.hcl"), BLOCKS).entries
        except UsageError:
            return [setting(_UNREADABLE, "", line)]
        return [setting(".".join(nested.path), nested.value, line) for nested in inner]

    words: list[tuple[str, int]] = []
    arguments: list[ConfigEntry] = []
    for entry in entries:
        key, value = ".".join(entry.path), entry.value
        if key.rpartition(".")[2] in _COMMANDS:
            arguments.append(entry)
            for line, text in enumerate(value.split("\n"), entry.line):
                words += [(word, line) for word in re.sub(r"""["'\\]""", "", text).split()]
            continue
        if key == "environment":
            key, _, value = value.partition("=")
        yield setting(key.removeprefix("environment."), value, entry.line)
        if key.lower().endswith("_local_config"):  # The images of Consul and Nomad read it.
            yield from inline(value, entry.line)
    command = " ".join(argument.value for argument in arguments).replace("\\\n", " ")
    for _quote, text in _HCL_FLAG.findall(command):
        yield from inline(text.replace('\\"', '"'), arguments[0].line)
    for (word, line), (following, _) in pairwise([*words, ("-", 0)]):
        if word.startswith("-"):
            flag, equals, value = word.lstrip("-").partition("=")
            if not equals:
                value = "true" if following.startswith("-") else following
            yield setting(f"-{flag}", value, line)


def _long_ports(entries: Iterable[ConfigEntry], lines: Sequence[str]) -> Iterator[ConfigEntry]:
    """Yield a service's ports that use Compose's long syntax, as `TARGET/PROTOCOL`."""
    ports: list[dict[str, ConfigEntry]] = []
    previous = 0
    for entry in (entry for entry in entries if entry.path[:-1] == ("ports",)):
        # Entries have no list positions, so a dash, a brace or a repeated key starts an item.
        has_marker = any(re.match(r"\s*[-{]", line) for line in lines[previous : entry.line])
        if not ports or has_marker or entry.path[-1] in ports[-1]:
            ports.append({})
        ports[-1][entry.path[-1]], previous = entry, entry.line
    for port in (port for port in ports if "target" in port):
        value = "/".join(port[key].value for key in ("target", "protocol") if key in port)
        yield ConfigEntry(port["target"].line, ("ports",), value)


def _services(
    compose: ConfigDocument, documents: Sequence[ConfigDocument], used: set[Path]
) -> Iterator[NodeFacts]:
    """Yield the services that run a known product, and add the files they mount to `used`."""
    services: dict[str, list[ConfigEntry]] = defaultdict(list)
    for entry in compose.entries:
        if len(keys := _in_service(entry)) > 1:
            services[keys[0]].append(ConfigEntry(entry.line, keys[1:], entry.value))
    aliases = (entry.value for entry in chain(*services.values()) if entry.path[-1] in _NAMES)
    neighbours = frozenset({*services, *aliases})
    lines = compose.text.split("\n")
    by_mount: _Mounts = defaultdict(dict)
    for index, document in enumerate(documents):
        path = Path(os.path.abspath(document.path))
        by_mount[path][index] = by_mount[path.parent][index] = path
    for name, entries in services.items():
        settings = list(_settings([*entries, *_long_ports(entries, lines)], compose.path))
        image = dict(settings).get("image", Statement("", ""))
        without_digest = image.value.partition("@")[0]
        repository, _, tag = without_digest.rpartition("/")[2].partition(":")
        program = _IMAGE_VARIANT.sub("", repository)
        if program not in BY_NAME or name.startswith("x-"):
            continue
        product = BY_NAME[program]
        volumes = [setting.value for key, setting in settings if key.startswith("volumes")]
        config_paths = [setting for key, setting in settings if key in product.joining.config_at]
        mounted: list[_Setting] = []
        for index in _mounted_files(compose, volumes, config_paths, by_mount):
            if (document := documents[index]) is not compose:
                used.add(document.path)
                mounted += _settings(document.entries, document.path)
        node = _node(name, product, [*mounted, *settings])
        node.read({Fact.VERSION: [image._replace(value=tag)]})
        node.name, node.project, node.neighbours = name, str(compose.path), neighbours
        has_files = any("data" not in volume for volume in volumes) and product.joining.config_at
        has_hidden = any(key.partition(".")[0] in _HIDDEN for key, _ in settings)
        node.is_complete = not (has_files or has_hidden or config_paths)
        yield node


def _mounted_files(
    compose: ConfigDocument, volumes: Sequence[str], configs: Sequence[Statement], by_mount: _Mounts
) -> list[int]:
    """Return the indexes of the mounted documents. In a directory, `configs` selects the files."""
    paths = (Path(config.value) for config in configs)
    names = {path.name for path in paths if path.suffix not in ("", ".d")}
    found: set[int] = set()
    for volume in volumes:
        source = Path(os.path.abspath(compose.path.parent / volume.partition(":")[0]))
        for index, path in by_mount[source].items():
            if path == source or path.name in names or not names:
                found.add(index)
    return sorted(found)
