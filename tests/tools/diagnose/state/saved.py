"""Loads and edits the saved answers of real programs.

`python -m reproduce.repairs --save tests/tools/diagnose/states` writes the files. Each also has the
steps that then repaired the real cluster.
"""

from pathlib import Path

from msgspec.structs import replace

from reproduce.repairs.trial import saved_path
from swimnomad.clusters.state.saved import load_state
from swimnomad.tools.diagnose.state.assessment import assess

SAVED = Path(__file__).parents[1] / "states"


def saved(name):
    return load_state(saved_path(SAVED, name))


def edited_state(name, edit):
    """Return a saved state in which `edit` has changed each view."""
    state = saved(name)
    readings = [replace(one, views=tuple(map(edit, one.views))) for one in state.readings]
    return replace(state, readings=tuple(readings))


def edited(name, edit):
    return assess(edited_state(name, edit))


def peers_files(finding):
    steps = [step for repair in finding.repairs for step in repair.steps]
    return [step.content for step in steps if "peers.json" in step.path + step.content]


def reported(name):
    """Assess a state for which an earlier version gave a poor answer."""
    return assess(load_state(SAVED / "reported" / f"{name}.json"))
