"""Generates the reference tables of steps and checks, and the JSON Schema, from their classes.

Run `python -m swimnomad.scenario.files.reference` to update both.
"""

import inspect
import re
import textwrap
from collections.abc import Mapping
from pathlib import Path

from swimnomad.scenario.expect import CHECKS
from swimnomad.scenario.files.schema import schema_text
from swimnomad.scenario.spec.capabilities import supports
from swimnomad.scenario.spec.features import feature_of
from swimnomad.scenario.steps import STEPS
from swimnomad.scenario.steps.base.check import CheckKind
from swimnomad.scenario.steps.base.step import StepKind

DOCS = Path(__file__).resolve().parents[3] / "docs"
WIDTH = 100
CELL_PARAGRAPHS = 2
"""Number of a docstring's paragraphs in its table cell. The others describe arguments."""
_TABLE = re.compile(r"(<!-- (steps|checks)(?: (\w+))? -->\n).*?(?=<!-- end -->)", re.DOTALL)


def with_tables(text: str) -> str:
    """Return a page with fresh tables between markers such as `<!-- steps links -->`."""
    return _TABLE.sub(lambda match: match[1] + _table(match[2], match[3]), text)


def _table(what: str, file: str | None) -> str:
    """Return the Markdown table of the steps in one module or feature, or of all checks.

    The arguments that do not fit into a cell follow the table as a list.
    """
    known: Mapping[str, type[StepKind] | type[CheckKind]] = STEPS if what == "steps" else CHECKS
    head = "| Step | What it does |" if what == "steps" else "| Check | Passes if |"
    rows = [f"{head} On real agents |", "|---|---|---|"]
    lists: list[str] = []
    for word, kind in known.items():
        if file is None or file == (feature_of(kind) or kind.__module__.rpartition(".")[2]):
            doc = inspect.getdoc(kind) or ""
            paragraphs = [" ".join(one.split()) for one in doc.split("\n\n")]
            entry = " ".join(paragraphs[:CELL_PARAGRAPHS])
            if arguments := paragraphs[CELL_PARAGRAPHS:]:
                lists += ["", f"`{word}` takes these arguments:", "", *map(_list_item, arguments)]
            live = getattr(kind, "LIVE", "yes") if supports("hosts", kind.NEEDS) else "no"
            rows.append(f"| `{word}` | {entry} | {live} |")
    return "\n".join([*rows, *lists]) + "\n"


def _list_item(text: str) -> str:
    return textwrap.fill(
        text, WIDTH, initial_indent="- ", subsequent_indent="  ", break_on_hyphens=False
    )


if __name__ == "__main__":
    page = DOCS / "reference" / "scenarios.md"
    page.write_text(with_tables(page.read_text()))
    (DOCS / "scenario.schema.json").write_text(schema_text())
