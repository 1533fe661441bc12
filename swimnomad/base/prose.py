"""Small helpers for building English sentences."""

import re
from collections.abc import Sequence

NAMES_SHOWN_MAX = 4
"""Maximum number of nodes listed by name in a sentence. Larger sets are shown as a count."""


def plural(count: int, noun: str, irregular: str = "") -> str:
    """Return a count with its noun, such as `1 node` or `1,200 nodes`."""
    return f"{count:,} {noun if count == 1 else irregular or f'{noun}s'}"


def times(count: int) -> str:
    """Return `once`, `twice` or `3 times`."""
    return {1: "once", 2: "twice"}.get(count, f"{count:,} times")


def all_of(count: int, noun: str) -> str:
    """Return `the only peer`, `both peers` or `all 4 peers`; `noun` is in the singular."""
    nouns = f"{noun}es" if noun.endswith("sh") else f"{noun}s"
    return {1: f"the only {noun}", 2: f"both {nouns}"}.get(count, f"all {count:,} {nouns}")


def listed(items: Sequence[str]) -> str:
    """Join items as in a sentence: `a, b and c`."""
    *others, last = items
    if not others:
        return last
    # A comma keeps the last "and" apart from one inside an item.
    comma = "," if any(" and " in item for item in items) else ""
    return f"{', '.join(others)}{comma} and {last}"


def abbreviated(items: Sequence[str], limit: int = 10) -> str:
    """Join items like `listed`, in at most `limit` parts: `a, b and 7 more`."""
    if len(items) <= limit:
        return listed(items)
    return f"{', '.join(items[: limit - 1])} and {len(items) - limit + 1:,} more"


def some_names(nodes: Sequence[str]) -> str:
    """Return node names for use in a sentence, or their number if there are many."""
    if not nodes:
        return "no node"
    if len(nodes) > NAMES_SHOWN_MAX:
        return plural(len(nodes), "node")
    return listed(nodes)


def natural_order(name: str) -> list[tuple[int, str]]:
    """Return a sort key that puts `node-2` before `node-10`."""
    return [(len(part) if part.isdigit() else 0, part) for part in re.split(r"(\d+)", name)]


def shortened(text: str, limit: int) -> str:
    """Cut the middle out of a long text. The end of an error message usually names the cause."""
    if len(text) <= limit:
        return text
    marker, tail = " [...] ", limit // 2
    return text[: limit - tail - len(marker)] + marker + text[-tail:]
