"""Format settings as configuration snippets for Consul, memberlist, Serf and swimnomad."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from types import MappingProxyType

from swimnomad.base.durations import duration_text
from swimnomad.tools.tune.timings import Base, Timings

GO_UNITS = ((1.0, "time.Second"), (0.001, "time.Millisecond"))


def consul_text(timings: Timings, base: Base) -> str:
    """Return a `gossip_lan` or `gossip_wan` block for a Consul agent's configuration."""
    return f"gossip_{base} {{\n{_hcl_lines(timings.settings)}}}\n"


def swimnomad_text(timings: Timings, base: Base) -> str:
    """Return a `gossip` block for a swimnomad agent's configuration."""
    return f"gossip {{\n{_hcl_lines({'profile': base, **timings.settings})}}}\n"


def memberlist_text(timings: Timings, base: Base) -> str:
    """Return Go statements that set up a `memberlist.Config`."""
    return f"config := memberlist.Default{base.upper()}Config()\n{_go_lines('config', timings)}"


def serf_text(timings: Timings, base: Base) -> str:
    """Return Go statements that set up a `serf.Config`; Serf's files only select a profile."""
    place = "config.MemberlistConfig"
    start = f"config := serf.DefaultConfig()\n{place} = memberlist.Default{base.upper()}Config()\n"
    return start + _go_lines(place, timings)


FORMATS: Mapping[str, Callable[[Timings, Base], str]] = MappingProxyType(
    {
        "consul": consul_text,
        "memberlist": memberlist_text,
        "serf": serf_text,
        "swimnomad": swimnomad_text,
    }
)


def _hcl_lines(settings: Mapping[str, object]) -> str:
    width = max(map(len, settings))
    return "".join(f"  {name:{width}} = {_hcl(value)}\n" for name, value in settings.items())


def _hcl(value: object) -> str:
    if isinstance(value, float):
        return f'"{duration_text(value)}"'
    return f'"{value}"' if isinstance(value, str) else str(value)


def _go_lines(place: str, timings: Timings) -> str:
    return "".join(
        f"{place}.{''.join(word.capitalize() for word in name.split('_'))} = {_go(value)}\n"
        for name, value in timings.settings.items()
    )


def _go(value: object) -> str:
    if not isinstance(value, float):
        return str(value)
    for size, unit in GO_UNITS:
        count = round(value / size, 6)
        if count >= 1 and count == int(count):
            return unit if count == 1 else f"{int(count)} * {unit}"
    return f"{round(value * 1e9)} * time.Nanosecond"
