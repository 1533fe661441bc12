"""The Rich console of all commands. It is a separate module because Rich is slow to import."""

from collections.abc import Iterator
from typing import IO

from rich.console import Console, ConsoleOptions, RenderableType
from rich.segment import Segment

from swimnomad.cli.common.escaping import EscapingStream, escape_controls


class EscapingConsole(Console):
    """A console that escapes text before it adds its own codes, which must reach the terminal."""

    @property  # type: ignore[misc]  # It has no setter.
    def file(self) -> IO[str]:
        """The stream below the one that escapes."""
        file: IO[str] | EscapingStream = super().file
        return file.target if isinstance(file, EscapingStream) else file

    def render(
        self, renderable: RenderableType, options: ConsoleOptions | None = None
    ) -> Iterator[Segment]:
        """Yield the segments of anything that is printed."""
        for text, style, control in super().render(renderable, options):
            yield Segment(text if control else escape_controls(text), style, control)
