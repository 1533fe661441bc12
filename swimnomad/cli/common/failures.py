"""What went wrong, as one sentence and an exit status."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

import click

from swimnomad.base.suggestions import did_you_mean
from swimnomad.errors import OperationError, SwimnomadError, UsageError, error_text

OPERATION_FAILED = 1
BAD_USAGE = 2
STDOUT = Path("-")


class QuestionFailed(SwimnomadError):
    """An agent could not be asked, or refused to answer. Questions change nothing."""


class CheckFailed(SwimnomadError):
    """The command did its work, and what it was to make sure of is not so."""


class FileNotWritten(SwimnomadError):
    """The command did its work, and what came out could not be written where it was wanted."""


@contextmanager
def writing(path: Path) -> Iterator[None]:
    """Say which file could not be written, and why.

    Raises:
        FileNotWritten: In place of an `OSError`.
    """
    try:
        yield
    except OSError as error:
        raise FileNotWritten(f"{path} cannot be written: {error_text(error)}") from None


class Unwritten:
    """Output files that could not be written, to be reported after the result is printed."""

    def __init__(self) -> None:
        self._first = ""
        self._count = 0

    def add(self, message: str) -> None:
        """Record one failure."""
        self._first = self._first or message
        self._count += 1

    @contextmanager
    def deferred(self, path: Path) -> Iterator[None]:
        """Record a failure to write `path` in the block, and continue after the block."""
        try:
            with writing(path):
                yield
        except FileNotWritten as error:
            self.add(str(error))

    def raise_any(self) -> None:
        """Raise `FileNotWritten` with the first failure, if there was one."""
        if self._count:
            more = f" (and {self._count - 1} more)" if self._count > 1 else ""
            raise FileNotWritten(self._first + more)


def write_json(data: bytes, path: Path) -> None:
    """Write JSON to a file; `-` prints it.

    Raises:
        FileNotWritten: As `writing`.
    """
    if path == STDOUT:
        click.echo(data)
        return
    with writing(path):
        path.write_bytes(data + b"\n")


def exit_status(error: Exception) -> int | None:
    """The exit status that `error` stands for; None for our own mistakes (let them be seen)."""
    match error:
        case click.UsageError() | click.FileError() | UsageError():
            return BAD_USAGE
        case UnicodeEncodeError(reason="surrogates not allowed"):  # as Python keeps such bytes
            return BAD_USAGE
        case click.ClickException() | click.Abort() | SwimnomadError():
            return OPERATION_FAILED
        case _:
            return None


def describe(error: Exception, words: Sequence[str] = ()) -> str:
    """One sentence for standard error: which command, what was wrong, what is allowed.

    Args:
        error: One that has an exit status.
        words: The command line, for what Click has cut out of it.
    """
    match error:
        case click.exceptions.NoArgsIsHelpError():
            return error.format_message()
        case click.UsageError():
            command = error.ctx.command_path if error.ctx else "swimnomad"
            return f"{command}: {_usage_text(error, words)}"
        case click.ClickException():
            return f"swimnomad: {error.format_message()}"
        case UnicodeEncodeError():
            return f"swimnomad: {error.object!r} is not UTF-8 text"
        case click.Abort():
            return "swimnomad: interrupted; what was under way may or may not have happened"
        case OperationError(may_have_happened=True):
            return f"swimnomad: {error} (outcome unknown: it may have happened)"
        case UsageError() if "\n" in str(error):  # one line per error of a file
            return "\n".join(f"swimnomad: {line}" for line in str(error).split("\n"))
        case _:  # what is refused has not happened, and needs no remark
            return f"swimnomad: {error}"


def _usage_text(error: click.UsageError, words: Sequence[str]) -> str:
    """Click's words, with what is allowed where Click does not name it, as one line."""
    match error:
        case click.NoSuchOption(ctx=click.Context() as ctx):
            known = _options_of(ctx, hidden=True)
            # Click reads `-nope` as `-n -o -p -e` and names only the first.
            named = next((w for w in words if w.startswith(error.option_name)), error.option_name)
            close = did_you_mean(named.partition("=")[0], known)
            allowed = ", ".join(_options_of(ctx, hidden=False))
            text = f"unknown option {named}: allowed are {allowed}{close}"
        case click.NoSuchCommand(ctx=click.Context(command=click.Group() as group) as ctx):
            known = group.list_commands(ctx)
            close = did_you_mean(error.command_name, known)
            text = f"unknown command {error.command_name!r}: allowed are {', '.join(known)}{close}"
        case click.MissingParameter(param=click.Argument() as argument):
            text = f"{argument.make_metavar(error.ctx or _BARE)} is missing"
        case click.MissingParameter(param=click.Option() as option):
            text = f"{max(option.opts, key=len)} is missing"
        case click.BadParameter(param=click.Parameter() as parameter):
            is_option = isinstance(parameter, click.Option)
            name = max(parameter.opts, key=len) if is_option else parameter.name
            message = error.message.removesuffix(".")
            # Click names its type: 'x' is not a valid integer range.
            message = re.sub(r"is not a valid integer( range)?$", "is not an integer", message)
            text = f"{name}: {message}{_close_choice(parameter, message)}"
        case click.BadParameter(param_hint=str(name)):
            text = f"{name}: {error.message}"
        case _:
            text = error.format_message()
            text = re.sub(
                r"^Got unexpected extra (arguments?) \((.*)\)$", r"unexpected \1: \2", text
            )
    return " ".join(text.split()).removesuffix(".")


def _options_of(ctx: click.Context, *, hidden: bool) -> list[str]:
    """The options of a command in their long spelling, with those that no help shows or without."""
    shown = [
        parameter
        for parameter in ctx.command.get_params(ctx)
        if hidden or not getattr(parameter, "hidden", False)
    ]
    return [name for parameter in shown for name in parameter.opts if name.startswith("--")]


def _close_choice(parameter: click.Parameter, message: str) -> str:
    """The word that was meant, where Click says `'outt' is not one of 'in', 'out'`."""
    found = re.match(r"'(.*?)' is not one of ", message)
    if found is None or not isinstance(parameter.type, click.Choice):
        return ""
    return did_you_mean(found[1], map(str, parameter.type.choices))


_BARE = click.Context(click.Command("swimnomad"))
