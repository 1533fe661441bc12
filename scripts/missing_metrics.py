"""Writes the table of the metrics that simulated nodes lack into docs/reference/metrics.md."""

from __future__ import annotations

import re
from pathlib import Path

from swimnomad.tools.served.api.metering import MISSING_METRICS

PAGE = Path(__file__).parents[1] / "docs/reference/metrics.md"
HEADER = "| Because | Missing |\n|---|---|\n"


def page() -> str:
    """Return the page with the current table."""
    rows = "".join(
        f"| {reason} | `{prefix}{'*' if prefix.endswith('.') else ''}` |\n"
        for prefix, reason in MISSING_METRICS.items()
    )
    text = PAGE.read_text(encoding="utf-8")
    return re.sub(rf"{re.escape(HEADER)}(\|.*\n)*", HEADER + rows, text)


if __name__ == "__main__":
    PAGE.write_text(page(), encoding="utf-8")
