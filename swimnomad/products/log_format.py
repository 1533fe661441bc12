"""How to recognise a product's log, and its starts and stops. Messages are in `logs/entries/`."""

import re

from swimnomad.base.values import Value


class LogFormat(Value, frozen=True, kw_only=True):
    """Regular expressions for a product's log lines, in the syntax common to `re` and RE2.

    Except for `marks`, they are searched in the message, after JSON and logfmt are unquoted. An
    empty pattern matches nothing. Structured fields follow the message as ` key=value`.
    """

    marks: str
    """Text in a complete line that identifies the product."""
    starting: str = ""
    """A message before the process joins its own pool."""
    started: str = ""
    """A message right after that, for logs that lack `starting`."""
    stopping: str = ""
    """A message at a graceful stop."""
    name: str = ""
    """A message at the start whose group `name` is the writer's member name."""
    writer: str = ""
    """Like `name`, but logged at any time."""
    facts: tuple[str, ...] = ()
    """Complete start-up lines, with groups that are named after the values of `Fact`."""
    random_names: bool = False
    """Whether a member gets a new name at each start."""
    has_region_suffix: bool = False
    """Whether member names end with `.REGION`. Each region then has its own leader."""
    hint: str = ""
    """What to do if the log has no gossip lines."""


def without_fields(pattern: str) -> str:
    """Return the part of a pattern before its first ` key=`, which also matches a quoted line."""
    return re.split(r" (?:node )?\S+=\(", pattern)[0]


SIGNALLED = r"Caught(?: signal: |: signal=)(?:interrupt|terminated)|Gracefully shutting down agent"
"""The message with which HashiCorp's agents stop."""
