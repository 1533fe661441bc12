"""Build HTML and SVG as element trees, so that untrusted text is always escaped."""

import re
from collections.abc import Sequence
from xml.etree.ElementTree import Element, tostring

from swimnomad.base.texts import printable

type Child = Element | str | None


def tag(name: str, *children: Child, **attributes: str | float | None) -> Element:
    """Create an element.

    Args:
        name: The tag name.
        children: Child elements and text; None is skipped.
        attributes: Attribute values; None is skipped. A trailing underscore is dropped, as in
            `class_`, and other underscores become hyphens.
    """
    element = Element(name)
    for key, value in attributes.items():
        if value is not None:
            text = value if isinstance(value, str) else f"{round(value, 2):g}"
            element.set(key.rstrip("_").replace("_", "-"), printable(text, keep="\n"))
    for child in children:
        if isinstance(child, str):
            _add_text(element, printable(child, keep="\n"))
        elif child is not None:
            element.append(child)
    return element


def with_code(message: str) -> list[Element | str]:
    """Return the parts of one of our messages, with each term in backticks as a code element."""
    parts = re.split("`([^`]+)`", message)
    return [tag("code", part) if index % 2 else part for index, part in enumerate(parts)]


def _add_text(element: Element, text: str) -> None:
    if len(element):
        last = element[-1]
        last.tail = (last.tail or "") + text
    else:
        element.text = (element.text or "") + text


def document(title: str, css: str, *body: Child) -> str:
    """Return a self-contained HTML document without scripts."""
    policy = "default-src 'none'; style-src 'unsafe-inline'; base-uri 'none'; form-action 'none'"
    head = tag(
        "head",
        tag("meta", charset="utf-8"),
        tag("meta", http_equiv="Content-Security-Policy", content=policy),
        tag("meta", name_="viewport", content="width=device-width, initial-scale=1"),
        tag("title", title),
        tag("style", css),
    )
    page = tag("html", head, tag("body", tag("main", *body)), lang="en")
    return f"<!doctype html>\n{tostring(page, 'unicode', method='html')}\n"


def table(headings: Sequence[str], rows: Sequence[Sequence[Element | str]]) -> Element:
    """Return a table whose rows collapse into labelled blocks on narrow screens."""
    head = tag("tr", *(tag("th", text, scope="col") for text in headings))
    body = (
        tag(
            "tr",
            *(tag("td", cell, data_name=name) for name, cell in zip(headings, row, strict=True)),
        )
        for row in rows
    )
    return tag("div", tag("table", tag("thead", head), tag("tbody", *body)), class_="wide")
