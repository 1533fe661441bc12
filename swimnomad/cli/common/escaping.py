"""Escapes control characters in everything that a command prints.

Text from a file, a log or a peer could otherwise control the terminal. `main` wraps the standard
streams, so commands print such text as it is. Colours need the console of `rich_console.py`.

Line breaks pass. Text that must stay on one line, or whose width matters, goes through `echo_line`,
`echo_wrapped` or `echo_table`.
"""

import re
import sys
from collections.abc import Iterator
from contextlib import contextmanager, redirect_stderr, redirect_stdout
from typing import Any, AnyStr, TextIO, cast

from swimnomad.base.platforms import IS_WINDOWS

_CONTROL = re.compile(
    r"\r(?!\n)|[\0-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f"
    r"\u061c\u200b-\u200f\u2028-\u202e\u2060-\u206f\ud800-\udfff\ufeff]"
)
"""Control and invisible characters, except for tabs and line endings."""


def escape_controls(text: str) -> str:
    r"""Return the text with escapes such as `\x1b` and `\u202e`.

    JSON keeps its meaning, since it contains only the characters that get the second form.
    """
    return _CONTROL.sub(_escape, text)


def _escape(found: re.Match[str]) -> str:
    return ascii(found[0])[1:-1] if found[0] < " " else f"\\u{ord(found[0]):04x}"


class EscapingStream:
    """A text or binary stream that escapes what it passes on to `target`."""

    def __init__(self, target: Any) -> None:  # noqa: ANN401 - text or binary
        self.target = target

    def write(self, data: AnyStr) -> int:
        """Write text, or its bytes in UTF-8."""
        if isinstance(data, str):
            self.target.write(escape_controls(data))
        else:
            self.target.write(escape_controls(str(data, "utf-8", "surrogateescape")).encode())
        return len(data)

    @property
    def buffer(self) -> EscapingStream:
        """The binary stream below a text stream."""
        return EscapingStream(self.target.buffer)

    def __getattr__(self, name: str) -> object:
        if IS_WINDOWS and name == "fileno":  # Click would write to the console directly.
            raise AttributeError(name)
        return getattr(self.target, name)


def escaping(stream: object) -> TextIO:
    """Return an `EscapingStream` for a text stream, or None for one that the process lacks."""
    return cast("TextIO", stream and EscapingStream(stream))


@contextmanager
def output_escaped() -> Iterator[None]:
    """Escape what the block writes to the standard streams."""
    with redirect_stdout(escaping(sys.stdout)), redirect_stderr(escaping(sys.stderr)):
        yield
