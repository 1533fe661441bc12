"""Flattens another program's configuration into keys, values and command-line flags.

The file may be HCL, JSON or YAML, or text with flags: a command line, a systemd unit or a file of
shell variables. Documents inside YAML strings, as in a ConfigMap or Helm values, are read too.
"""

import re
from collections.abc import Iterator, Sequence
from pathlib import Path

import yaml

from swimnomad.base import hcl
from swimnomad.base.texts import read_text
from swimnomad.base.values import Value
from swimnomad.base.yaml_nodes import MERGE_TAG, TEXT_BYTES_MAX, compose_all, is_empty
from swimnomad.errors import ConfigError

_COMMENT = re.compile(r"(?:^[ \t]*+(?:;|//)|(?<!\S)#).*", re.MULTILINE)
_VARIABLE = re.compile(r"\$\{([^{}\n]*+)\}")
_FLAG = re.compile(
    r"""(?<![\w./-])(?P<dashes>[-\u2013\u2014]{0,2})
    (?P<name>(?<=-)[a-z][a-z-]*+(?>(?:\.[\w-]++)*) | [a-z]++\.[\w-]++)(?![./])  # not a host name
    (?=(?:
        (?P<equals>=|["']:|:[ \t])
      | [\s\\"',]++(?:-[ \t]|value:)?  # the next argument, or the next item of a list
    )[ \t\\"']*+(?P<value>[^\s\\"',;\]]*+))?""",
    re.VERBOSE,
)
_COMMAND = re.compile(r"""(?<![^\s"'=])--?[a-z]|^\w++=|^ExecStart""", re.MULTILINE)


class ConfigEntry(Value, frozen=True):
    """A value in a configuration file."""

    line: int
    path: tuple[str, ...]
    """The keys that lead to the value, in lower case. List positions are omitted."""
    value: str


class ConfigFlag(Value, frozen=True):
    """A flag, such as `--cluster.peer=HOST`."""

    line: int
    name: str
    value: str
    is_joined: bool
    """False if the value is merely the next argument, which a boolean flag does not take."""


class ConfigDocument(Value, frozen=True):
    """The contents of one file."""

    path: Path
    text: str
    """The text without comments."""
    entries: Sequence[ConfigEntry]
    flags: Sequence[ConfigFlag]
    unread: Sequence[int]
    """The lines of strings that seem to hold gossip settings but cannot be parsed."""
    is_remote: bool = False
    """Whether it is from another machine, so that our environment variables do not apply."""


def read_document(path: Path, blocks: Sequence[str]) -> ConfigDocument:
    """Read a file; `blocks` are the names of the blocks that hold gossip settings.

    Raises:
        UsageError: If the file is unreadable, too large or malformed.
    """
    return parse_document(read_text(path, TEXT_BYTES_MAX), path, blocks)


def parse_document(text: str, path: Path, blocks: Sequence[str]) -> ConfigDocument:
    """Parse the text of a file; see `read_document`."""
    uncommented = _COMMENT.sub("", text)
    parser = _Flattener(path, blocks)
    try:
        entries = parser.entries(text, path.suffix.lower())
    except ConfigError:
        is_structured = path.suffix.lower() in _SUFFIXES or parser.has_block(uncommented)
        if is_structured or ("\n" in uncommented.strip() and not _COMMAND.search(uncommented)):
            raise
        entries = []
    # A chart's `extraArgs` may map the names of flags to their values.
    extra = (entry for entry in entries if entry.path[-2:-1] == ("extraargs",))
    flags = [
        *_flags(uncommented),
        *(ConfigFlag(one.line, one.path[-1], one.value, True) for one in extra),
    ]
    return ConfigDocument(path, uncommented, entries, flags, parser.unread)


def dotted_keys(documents: Sequence[ConfigDocument]) -> str:
    """Return the path of every value, one to a line."""
    return "\n".join({".".join(entry.path) for one in documents for entry in one.entries})


_SUFFIXES = (".hcl", ".json", ".yaml", ".yml")


def _flags(text: str) -> Iterator[ConfigFlag]:
    line, counted = 1, 0
    for found in _FLAG.finditer(text):
        line, counted = line + text.count("\n", counted, found.start()), found.start()
        if found["dashes"] or found["value"]:
            yield ConfigFlag(line, found["name"], found["value"] or "", bool(found["equals"]))


class _Flattener:
    """Parses documents into entries."""

    def __init__(self, path: Path, blocks: Sequence[str]) -> None:
        self._path = path
        self._block = re.compile(rf"""\b(?:{"|".join(blocks)})["']?[ \t]*+[:={{]""", re.IGNORECASE)
        self._strings: set[str] = set()
        """The embedded documents read so far; YAML aliases could repeat one many times."""
        self._is_embedded = False
        self.unread: list[int] = []

    def has_block(self, text: str) -> bool:
        """Return whether the text appears to open a block of gossip settings."""
        return self._block.search(text) is not None

    def entries(self, text: str, suffix: str = "") -> list[ConfigEntry]:
        """Parse a document in the format that the suffix names, or else as HCL or YAML."""
        # The HCL parser reads only JSON objects, but YAML includes JSON arrays.
        if suffix in (".yaml", ".yml") or (suffix == ".json" and text.lstrip().startswith("[")):
            return self._yaml(text)
        try:
            return list(_hcl_entries(hcl.parse(text), ()))
        except ConfigError as error:
            if suffix in _SUFFIXES or not re.search(r"^[\w -]*+:(?!\S)|^- ", text, re.MULTILINE):
                place = re.sub(r"^ At (\d+:\d+:)", r"\1 not HCL or JSON:", f" {error}")
                raise ConfigError(f"{self._path}:{place}") from None
        return self._yaml(text)

    def _yaml(self, text: str) -> list[ConfigEntry]:
        # Programs expand variables before they parse, and braces would break a flow collection.
        roots = compose_all(_VARIABLE.sub(r"$(\1)", text), str(self._path))
        return [entry for root in roots for entry in self._yaml_entries(root, ())]

    def _yaml_entries(self, node: yaml.Node, path: tuple[str, ...]) -> Iterator[ConfigEntry]:
        line = node.start_mark.line + 1
        if isinstance(node, yaml.SequenceNode):
            for item in node.value:
                yield from self._yaml_entries(item, path)
        elif isinstance(node, yaml.MappingNode):
            for key, value in _merged_pairs(node):
                if isinstance(key, yaml.ScalarNode):
                    yield from self._yaml_entries(value, (*path, key.value.strip().lower()))
                else:  # A template action such as `{{ .Values.x }}` parses as a mapping.
                    yield ConfigEntry(line, path, "{{ … }}")
        elif not path and self.has_block(node.value):
            raise ConfigError(f"{self._path}:{line}: expected keys and values, got plain text")
        elif not is_empty(node):
            yield ConfigEntry(line, path, node.value)
            is_new = not self._is_embedded and node.value not in self._strings
            if is_new and path and (text := _document(path[-1], node.value)):
                self._strings.add(node.value)
                yield from self._embedded(node, text, line)

    def _embedded(self, node: yaml.Node, text: str, line: int) -> list[ConfigEntry]:
        self._is_embedded = True
        try:
            entries = self.entries(text)
        except ConfigError:
            if self.has_block(_COMMENT.sub("", text)):
                self.unread.append(line)
            return []
        finally:
            self._is_embedded = False
        is_literal = getattr(node, "style", None) == "|"
        return [
            ConfigEntry(line + one.line if is_literal else line, one.path, one.value)
            for one in entries
        ]


def _document(key: str, text: str) -> str:
    """Return the document that a YAML string holds, or an empty string."""
    # Environment variables are written `NAME={…}` in Compose, and `value: {…}` in Kubernetes.
    if assigned := re.match(r"\w+=(?=\{)", text):
        return text[assigned.end() :]
    is_named = "config" in key or key.endswith(".json") or key == "value"
    return text if "\n" in text or (text.startswith("{") and is_named) else ""


def _merged_pairs(node: yaml.MappingNode) -> list[tuple[yaml.Node, yaml.Node]]:
    """Return the pairs of a mapping, including those that its merge key `<<` adds."""
    pairs = [(key, value) for key, value in node.value if key.tag != MERGE_TAG]
    for key, value in node.value:
        if key.tag == MERGE_TAG:
            for other in value.value if isinstance(value, yaml.SequenceNode) else [value]:
                taken = {name.value for name, _ in pairs if isinstance(name, yaml.ScalarNode)}
                added = _merged_pairs(other) if isinstance(other, yaml.MappingNode) else []
                pairs += [pair for pair in added if str(pair[0].value) not in taken]
    return pairs


def _hcl_entries(tree: hcl.Tree, path: tuple[str, ...]) -> Iterator[ConfigEntry]:
    match tree:
        case hcl.Object(entries=entries):
            for entry in entries:
                yield from _hcl_entries(entry.value, (*path, entry.key.lower()))
        case hcl.Items(items=items):
            for item in items:
                yield from _hcl_entries(item, path)
        case hcl.Leaf(line=line, value=value, text=text):
            if value is not None:
                yield ConfigEntry(line, path, text or str(value))
