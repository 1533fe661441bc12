"""Parser for static HTML pages."""

import base64
import gzip
import json
import re
from html.parser import HTMLParser

VOID = {"meta"}


def packed_in(page: str, name: str = "record") -> str:
    """Return the compressed data that a report embeds under this name."""
    return re.search(rf'id="{name}"[^>]*>([^<]*)</script>', page)[1]


def unpacked(page: str, name: str = "record") -> list:
    """Return the lines that a report embeds under this name."""
    return json.loads(gzip.decompress(base64.b64decode(packed_in(page, name))))


class PageReader(HTMLParser):
    """Collects elements, attributes and text, and asserts that tags are properly nested."""

    def __init__(self, page: str) -> None:
        super().__init__()
        self.elements: list[tuple[str, dict[str, str | None]]] = []
        self.text = ""
        self._open: list[str] = []
        self.feed(page)
        assert self._open == []

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.elements.append((tag, dict(attrs)))
        if tag not in VOID:
            self._open.append(tag)

    def handle_endtag(self, tag: str) -> None:
        assert self._open.pop() == tag

    def handle_data(self, data: str) -> None:
        self.text += data

    def named(self, tag: str) -> list[dict[str, str | None]]:
        return [attributes for name, attributes in self.elements if name == tag]
