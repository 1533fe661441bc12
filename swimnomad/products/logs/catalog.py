"""The catalog of known log messages, which is read from the TOML files in `entries/`.

An entry's `text` lists the wordings of one message. They are found anywhere in a line, in any
letter case. `{}` stands for any text, and the placeholders of `_PARTS` fill in a `LogMessage`.
"""

import re
from collections.abc import Iterator, Sequence
from functools import cache, cached_property
from importlib import resources
from typing import Any, Final, Literal

import msgspec
import re2

from swimnomad.products.logs.kinds import MessageKind

Part = Literal["subject", "address", "detail"]


class CatalogEntry(msgspec.Struct, kw_only=True, forbid_unknown_fields=True, eq=False):
    """A known message, or an error that messages quote."""

    id: str = ""
    """The name of the entry's table, which is also its anchor in the manual."""
    text: tuple[str, ...]
    """The wordings, the current one first."""
    meaning: str
    check: str = ""
    """What to check or do. Only a harmless message may lack it."""
    harmless: bool = False
    """Whether the message needs no action by itself."""
    kind: MessageKind = MessageKind.OTHER
    """What the rules read the message as. An error's kind replaces that of its message."""
    cause: str = ""
    """The cause that this line alone establishes about its writer."""
    detail: str = ""
    """The `detail` of every such message."""
    fields: dict[Part, tuple[str, ...]] = {}
    """The keys of the `key=value` fields, in any order, from which a part is taken."""
    generic: bool = False
    """Whether other software logs the same words, so that they count only from the `logger`.

    For an error: whether it says so little that its message's `check` is the better one.
    """
    error: bool = False
    """Whether this is an error that messages quote. Of several, the first in the file wins."""

    @property
    def title(self) -> str:
        """The current wording, as shown to users."""
        return shown(self.text[0])


class CatalogFile(msgspec.Struct, kw_only=True, forbid_unknown_fields=True):
    """The entries of one library or product."""

    title: str = ""
    source: str = ""
    """Where the messages were read."""
    logger: str = ""
    """A regular expression for the text or logger name of a line from this software."""
    entries: list[CatalogEntry] = []


_ADDRESS: Final = r"[\w\[\]%-]*[.:][\w.:\[\]%-]*[\w\]]"
_PARTS: Final = {
    "": ("…", r".*?"),
    "subject": ("NAME", r"(?P<subject>.+?)"),
    "word": ("NAME", r"(?P<subject>[^\s'\"]+)"),
    "other": ("NAME", r'(?P<other>[^"]+)'),
    "address": ("ADDRESS", rf"(?P<address>{_ADDRESS})"),
    "host": ("HOST", r"(?P<address>[\w.:\[\]%+-]*[\w\]])"),
    "other_address": ("ADDRESS", rf"(?P<other_address>{_ADDRESS})"),
    "bytes": ("ADDRESS", r"(?P<bytes>\[[\d ]+\]:\d+)"),
    "confirmations": ("N", r"(?P<confirmations>\d{1,9})"),
    "number": ("N", r"(?P<detail>\d+)"),
    "label": ("LABEL", r"(?P<detail>.*?)"),
    "detail": ("…", r"(?P<detail>.*)"),
}
"""How each placeholder is shown, and what it matches."""
_LAST_NAME: Final = r'(?P<subject>[^"\\\s](?:[^"\\]*[^"\\\s])?)'
"""A name, possibly with spaces, that only an address or nothing follows."""
_PLACEHOLDER: Final = re.compile(r"\{(\w*)\}")
_NOT_VERBATIM: Final = re.compile(r'\{\w*\}| ?\S*=|"')
"""The pieces of a wording that may look different in a JSON or logfmt line."""

Found = tuple[CatalogEntry, dict[str, str]]
"""An entry, and the text of its placeholders."""


@cache
def shown(wording: str) -> str:
    """Return a wording with words such as NAME in place of its placeholders."""
    return _PLACEHOLDER.sub(lambda found: _PARTS[found[1]][0], wording)


def _options() -> Any:  # noqa: ANN401 - re2 has no type annotations
    options = re2.Options()
    options.case_sensitive = False
    return options


class _Wording:
    def __init__(self, text: str, entry: CatalogEntry, logger: str) -> None:
        self.text, self.entry = text, entry
        self.logger = logger if entry.generic else ""
        self.keyword: str = re2.escape(max(_NOT_VERBATIM.split(text), key=len))

    @cached_property
    def pattern(self) -> Any:  # noqa: ANN401
        pieces = _PLACEHOLDER.split(self.text)
        pattern = r"\b" if self.text[0].isalnum() else ""
        for index, piece in enumerate(pieces):
            if index % 2 == 0:
                # Quotes stay escaped in a line whose format is unknown.
                escaped = (re2.escape(word) for word in piece.split(" "))
                pattern += " +".join(escaped).replace(r"\"", r'\\*"')
            elif piece == "subject" and pieces[index + 1] in ("", " "):
                pattern += _LAST_NAME
            else:
                pattern += _PARTS[piece][1]
        return re2.compile(pattern, _options())


class _Index:
    """Finds wordings in time that does not depend on their number."""

    def __init__(self, wordings: Sequence[_Wording]) -> None:
        self._wordings = wordings
        self._keywords = re2.Set.SearchSet(_options())
        for wording in wordings:
            self._keywords.Add(wording.keyword)
        self._keywords.Compile()

    def search(self, text: str, logger: str) -> Iterator[tuple[_Wording, re.Match[str]]]:
        """Yield the wordings that the text contains, in the order of the catalog."""
        for index in sorted(self._keywords.Match(text) or ()):
            wording = self._wordings[index]
            if wording.logger and not re.search(wording.logger, f"{logger} {text}"):
                continue
            if found := wording.pattern.search(text):
                yield wording, found


class Catalog:
    """All entries, indexed by their wordings."""

    def __init__(self, files: Sequence[CatalogFile]) -> None:
        self.files = files
        self.entries = [entry for file in files for entry in file.entries]
        self.field_keys = sorted(
            {key for entry in self.entries for keys in entry.fields.values() for key in keys}
        )
        """The fields of structured lines that some entry reads."""
        self._wordings = [
            _Wording(text, entry, file.logger)
            for file in files
            for entry in file.entries
            for text in entry.text
        ]
        self._messages = _Index([each for each in self._wordings if not each.entry.error])
        self._errors = _Index([each for each in self._wordings if each.entry.error])

    def find_message(self, text: str, logger: str) -> Found | None:
        """Return the message that starts first in the text; of several, the longest wording."""
        matches = sorted(
            self._messages.search(text, logger),
            key=lambda each: (each[1].start(), -len(each[0].text)),
        )
        if not matches:
            return None
        wording, found = matches[0]
        if wording.entry.kind is MessageKind.OTHER:
            # A message such as "failed to start" may only pass on the one that names the cause.
            wording, found = next((each for each in matches if each[0].entry.cause), matches[0])
        return wording.entry, found.groupdict()

    def find_errors(self, text: str) -> list[Found]:
        """Return the errors that the text quotes, the most specific first."""
        return [(each.entry, found.groupdict()) for each, found in self._errors.search(text, "")]

    def keyword_pattern(self) -> str:
        """Return an RE2 pattern for the lines that matter at any log level, in any format."""
        keywords = {
            each.keyword
            for each in self._wordings
            if each.entry.kind is not MessageKind.OTHER or not each.entry.error
            if not each.logger
        }
        return f"(?i:{'|'.join(sorted(keywords))})"


@cache
def catalog() -> Catalog:
    """Return the catalog, which is read at the first call."""
    paths = resources.files(__package__).joinpath("entries").iterdir()
    files = []
    for path in sorted(paths, key=lambda path: path.name):
        if path.name.endswith(".toml"):
            tables = msgspec.toml.decode(path.read_bytes())
            ids = [key for key, value in tables.items() if isinstance(value, dict)]
            entries = [{"id": key, **tables.pop(key)} for key in ids]
            files.append(msgspec.convert({**tables, "entries": entries}, CatalogFile))
    return Catalog(files)
