"""Reads facts from start-up lines, and from the tables that `members` and `list-peers` print."""

from __future__ import annotations

import re
from typing import Final

from swimnomad.scenario.products.catalog import LOG_FORMATS
from swimnomad.tools.diagnose.facts.record import Fact, FactSheet, tag_facts

_PATTERNS: Final = [re.compile(one) for each in LOG_FORMATS.values() for one in each.facts]
_ANY: Final = re.compile(re.sub(r"\?P<\w+>", "?:", "|".join(one.pattern for one in _PATTERNS)))
_HEADER: Final = re.compile(r"(?:Node|Name) +(?:ID +)?Addr(?:ess)? +(?:Port +)?Stat(?:us|e)\b")
_RECORDS_MAX: Final = 20_000


class OutputFacts:
    """The records in one stream of lines: one for each start, and one for each row of a table."""

    def __init__(self) -> None:
        self.starts: list[FactSheet] = []
        self.rows: list[FactSheet] = []
        self._columns: list[str] = []

    def read(self, text: str, file: str, line: int) -> None:
        """Read the next line, whose secrets are masked."""
        if _HEADER.match(text):
            self._columns = (
                text.lower().replace("raft version", "raft").replace("address", "addr").split()
            )
        elif self._columns and self._read_row(text, file, line):
            return
        elif _ANY.search(text):
            matches = filter(None, (pattern.search(text) for pattern in _PATTERNS))
            found = {
                key: [Fact(value, text, file, line)]
                for match in matches
                for key, value in match.groupdict().items()
            }
            if not self.starts or (found.keys() - {"join"}) & self.starts[-1].facts.keys():
                self.starts.append(FactSheet(""))
                del self.starts[:-_RECORDS_MAX]
            self.starts[-1].facts |= found

    def note_join(self, name: str) -> None:
        """Name a start after the first join that follows its banner, which is the node's own."""
        if self.starts and self.starts[-1]["role"]:
            self.starts[-1].name = self.starts[-1].name or name

    def _read_row(self, text: str, file: str, line: int) -> bool:
        row = dict(zip(self._columns, text.split(), strict=False))
        if not re.fullmatch(r"\[?[\da-f]*[.:][\da-f.:\]]+", address := row.get("addr", "")):
            self._columns = []
            return False
        row |= re.findall(r"(\w+)=([^,]*)", row.get("tags", ""))
        facts = tag_facts(row, file, line)
        facts["raft" if "state" in row else "advertise"] = [Fact(address, text, file, line)]
        product = "nomad" if "name" in row or address.endswith(":4647") else "consul"
        if len(self.rows) < _RECORDS_MAX:
            name = text.split()[0].replace("(unknown)", address)
            self.rows.append(FactSheet(name, product, facts))
        return True
