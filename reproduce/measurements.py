"""Updates the tables in measurements.md."""

from collections.abc import Iterable
from pathlib import Path

PAGE = Path(__file__).with_suffix(".md")


def write_section(name: str, lines: Iterable[str], page: Path = PAGE) -> None:
    """Put lines between `<!-- name -->` and the next `<!-- end -->`."""
    text, begin, end = "\n".join(lines), f"<!-- {name} -->", "<!-- end -->"
    before, rest = page.read_text(encoding="utf-8").split(begin)
    page.write_text(f"{before}{begin}\n\n{text}\n\n{rest[rest.index(end) :]}", encoding="utf-8")
    print(f'Updated the section "{name}" of {page}.')
