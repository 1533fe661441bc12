"""Classifies the keys of a configuration that are not simulated, as harmless or as unknown."""

import re
from collections.abc import Container, Iterator, Sequence
from contextlib import suppress

from swimnomad.base.durations import parse_duration
from swimnomad.errors import UsageError
from swimnomad.products.configuration.documents import ConfigDocument
from swimnomad.products.gaps import Area
from swimnomad.products.layout import ConfigLayout

NAME_LENGTH_MAX = 200


def plain_name(layout: ConfigLayout, name: str) -> str:
    """Return the name of a key or flag as the patterns of a layout see it."""
    parts = name[-NAME_LENGTH_MAX:].lower().replace("-", "_").split(".")
    return ".".join(layout.blocks[0] if part in layout.blocks else part for part in parts)


def area_of(layout: ConfigLayout, name: str) -> Area | None:
    """Return what a key that is not simulated can change; None if it is unrelated or harmless."""
    plain = plain_name(layout, name)
    area = next((area for pattern, area in layout.parts.items() if re.search(pattern, plain)), None)
    return None if area and is_harmless(layout, name) else area


def is_harmless(layout: ConfigLayout, name: str) -> bool:
    """Return whether a key is known to change no verdict."""
    return bool(layout.harmless and re.search(layout.harmless, plain_name(layout, name)))


def _has_assumed_value(layout: ConfigLayout, name: str, value: str) -> bool:
    name = f".{plain_name(layout, name)}"
    for key, assumed in layout.assumed.items():
        if name.endswith(f".{key}"):
            with suppress(UsageError):
                return parse_duration(value[:NAME_LENGTH_MAX]) == parse_duration(assumed)
            return value.lower() == assumed
    return False


def unknown_keys(
    layout: ConfigLayout, documents: Sequence[ConfigDocument], simulated: Container[str]
) -> Iterator[tuple[str, str, Area]]:
    """Yield the file and line, the name and the area of each key that could change a verdict."""
    for document in documents:
        keys = [(entry.line, ".".join(entry.path), entry.value) for entry in document.entries]
        for flag in document.flags:
            is_switch = not flag.is_joined and flag.value[:1] in ("", "-")
            keys.append((flag.line, flag.name, "true" if is_switch else flag.value))
        for line, name, value in sorted(keys):
            is_flag_as_key = ".extraargs." in name
            area = None if name in simulated or is_flag_as_key else area_of(layout, name)
            if area and not _has_assumed_value(layout, name, value.strip()):
                yield f"{document.path}:{line}", name[-NAME_LENGTH_MAX:], area
