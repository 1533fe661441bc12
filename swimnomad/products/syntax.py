"""Formatting of settings as HCL, YAML, command-line flags and Go statements."""

import json
from collections.abc import Mapping
from textwrap import indent

from swimnomad.base.durations import duration_text
from swimnomad.protocol.gossip_settings import SHARES

GO_UNITS = ((1.0, "time.Second"), (0.001, "time.Millisecond"))


def plain(settings: Mapping[str, object]) -> dict[str, object]:
    """Return the settings with durations as text, such as `500ms`."""
    return {
        name: duration_text(value) if isinstance(value, float) and name not in SHARES else value
        for name, value in settings.items()
    }


def hcl_lines(settings: Mapping[str, object]) -> str:
    """Return aligned HCL attributes."""
    width = max(map(len, settings), default=0)
    return "".join(
        f"{name:{width}} = {json.dumps(value, ensure_ascii=False)}\n"
        for name, value in plain(settings).items()
    )


def hcl_block(name: str, settings: Mapping[str, object]) -> str:
    """Return an HCL block, or nothing if there are no settings."""
    return hcl_blocks(settings, dict.fromkeys(settings, name))


def hcl_blocks(settings: Mapping[str, object], blocks: Mapping[str, str]) -> str:
    """Return settings as HCL, each in its block or, if `blocks` lacks it, at the top level.

    A nested block has a dotted name.
    """
    grouped: dict[str, dict[str, object]] = {}
    inner: dict[str, str] = {}
    for name, value in settings.items():
        block, _, inner[name] = blocks.get(name, "").partition(".")
        grouped.setdefault(block, {})[name] = value
    top = grouped.pop("", {})
    bodies = {block: indent(hcl_blocks(its, inner), "  ") for block, its in grouped.items()}
    return "".join(f"{block} {{\n{body}}}\n" for block, body in bodies.items()) + hcl_lines(top)


def bare(value: object) -> str:
    """Format a duration, number or boolean for YAML or a flag."""
    return duration_text(value) if isinstance(value, float) else json.dumps(value)


def go_lines(variable: str, settings: Mapping[str, object]) -> str:
    """Return Go statements that assign the settings to the fields of `variable`."""
    return "".join(f"{variable}.{name} = {_go(value)}\n" for name, value in settings.items())


def _go(value: object) -> str:
    if not isinstance(value, float):
        return json.dumps(value)
    for size, unit in GO_UNITS:
        count = round(value / size, 6)
        if count >= 1 and count == int(count):
            return unit if count == 1 else f"{int(count)} * {unit}"
    return f"{round(value * 1e9)} * time.Nanosecond" if value else "0"
