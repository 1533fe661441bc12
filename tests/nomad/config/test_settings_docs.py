"""docs/reference/settings.md lists every swimnomad-only setting with its default."""

from pathlib import Path

import pytest

from swimnomad.base.durations import parse_duration
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.blocks import GossipConfig
from swimnomad.nomad.config.settings import KEYS
from swimnomad.protocol.gossip_settings import AGENT_SETTINGS, SHARES, SWIM_TYPES
from swimnomad.protocol.swim.config import PROFILES

DOCS = Path(__file__).resolve().parents[3] / "docs" / "reference" / "settings.md"
ROWS = {
    cells[0].strip("`"): cells[1:]
    for line in DOCS.read_text().splitlines()
    if line.startswith("| `")
    for cells in [[cell.strip() for cell in line.strip("|").split("|")]]
}
COLUMNS = {"lan": 0, "wan": 1, "nomad": 1, "local": 2, "paper": 3}


def parse_cell(cell: str, like: object) -> object:
    """Parse a table cell as the type of the given value."""
    match like:
        case bool():
            return {"true": True, "false": False}[cell]
        case None | "" | () | {}:
            return like if cell == "none" else cell
        case str():
            return cell
        case _:
            return float(cell) if cell[-1].isdigit() else parse_duration(cell)


@pytest.mark.parametrize("profile", PROFILES)
def test_gossip_settings_are_documented_with_defaults(profile: str) -> None:
    serf = AgentConfig(gossip=GossipConfig(profile=profile)).serf_config()
    wrong = {}
    for name in AGENT_SETTINGS:
        value = getattr(serf.swim if name in SWIM_TYPES else serf, name)
        cells = ROWS[name]
        cell = cells[COLUMNS[profile] if len(cells) > 2 else 0]
        if parse_cell(cell, value) != value or (
            isinstance(value, float) and _has_no_unit(name, cell)
        ):
            wrong[name] = (cell, value)
    assert wrong == {}


def _has_no_unit(name: str, cell: str) -> bool:
    return name not in SHARES and cell[-1].isdigit()


def test_other_swimnomad_keys_are_documented_with_defaults() -> None:
    wrong = {}
    for path, key in KEYS.items():
        if not key.ours or key.shown or path.removeprefix("gossip.") in AGENT_SETTINGS:
            continue
        if path == "server.encrypt":  # a Nomad key not exposed by its API
            continue
        value: object = AgentConfig()
        for part in path.split("."):
            value = getattr(value, part)
        if parse_cell(ROWS[path][0], value) != value:
            wrong[path] = (ROWS[path], value)
    assert wrong == {}


def test_removed_settings_are_not_documented() -> None:
    assert {name for name in ROWS if name not in KEYS and f"gossip.{name}" not in KEYS} == set()
