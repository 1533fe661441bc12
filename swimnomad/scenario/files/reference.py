"""Generates the reference tables of steps and checks, and the JSON Schema, from their classes.

Run `python -m swimnomad.scenario.files.reference` to update both.
"""

from __future__ import annotations

import inspect
import re
from collections.abc import Mapping
from pathlib import Path

from swimnomad.scenario.expect import CHECKS
from swimnomad.scenario.files.schema import schema_text
from swimnomad.scenario.spec.capabilities import supports
from swimnomad.scenario.steps import STEPS
from swimnomad.scenario.steps.base.check import CheckKind
from swimnomad.scenario.steps.base.step import StepKind

DOCS = Path(__file__).resolve().parents[3] / "docs"
_TABLE = re.compile(r"(<!-- (steps|checks)(?: (\w+))? -->\n).*?(?=<!-- end -->)", re.DOTALL)


def with_tables(text: str) -> str:
    """Return a page with fresh tables between markers such as `<!-- steps links -->`."""
    return _TABLE.sub(lambda match: match[1] + _table(match[2], match[3]), text)


def _table(what: str, file: str | None) -> str:
    """Return the Markdown table of the steps in one module, or of all checks."""
    known: Mapping[str, type[StepKind] | type[CheckKind]] = STEPS if what == "steps" else CHECKS
    head = "| Step | What it does |" if what == "steps" else "| Check | Passes if |"
    rows = [f"{head} On real agents |", "|---|---|---|"]
    for word, kind in known.items():
        if file is None or kind.__module__.endswith(f".{file}"):
            entry = " ".join((inspect.getdoc(kind) or "").split())
            live = getattr(kind, "LIVE", "yes") if supports("hosts", kind.NEEDS) else "no"
            rows.append(f"| `{word}` | {entry} | {live} |")
    return "\n".join(rows) + "\n"


if __name__ == "__main__":
    page = DOCS / "reference" / "scenarios.md"
    page.write_text(with_tables(page.read_text()))
    (DOCS / "scenario.schema.json").write_text(schema_text())
