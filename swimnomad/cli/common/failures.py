"""Conversion of errors to one-line messages and exit statuses."""

import re
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

import click

from swimnomad.base.output_kinds import OutputKind
from swimnomad.base.outputs import STDOUT, write_output
from swimnomad.base.suggestions import did_you_mean
from swimnomad.errors import OperationError, SwimnomadError, UsageError, error_text

OPERATION_FAILED = 1
BAD_USAGE = 2


class ReadFailed(SwimnomadError):
    """A read request to an agent failed. Nothing was changed."""


class CheckFailed(SwimnomadError):
    """The command ran, but its check failed."""


class FileNotWritten(SwimnomadError):
    """The command ran, but an output file could not be written."""


@contextmanager
def writing(path: Path) -> Iterator[None]:
    """Convert an `OSError` in the block to a `FileNotWritten` that names `path`."""
    try:
        yield
    except OSError as error:
        raise FileNotWritten(f"{path} cannot be written: {error_text(error)}") from None


class Unwritten:
    """A collector of write errors, so that one failed output does not cost the others."""

    def __init__(self) -> None:
        self._first = ""
        self._count = 0

    def add(self, message: str) -> None:
        """Record one failure."""
        self._first = self._first or message
        self._count += 1

    @contextmanager
    def deferred(self, path: Path) -> Iterator[None]:
        """Suppress and record any error that occurs while the block writes `path`."""
        try:
            with writing(path):
                yield
        except FileNotWritten as error:
            self.add(str(error))

    def write(
        self,
        path: Path | None,
        kind: OutputKind,
        content: bytes | str,
        *,
        makes_directory: bool = False,
    ) -> bool:
        """Write an output, and return whether that has succeeded.

        Args:
            path: The file, `-` for standard output, or None to write nothing.
            kind: The kind of file.
            content: The whole content.
            makes_directory: Whether to create the file's directory if it is missing.
        """
        if path is None:
            return False
        if path == STDOUT:
            click.echo(content, nl=False)
            return True
        with self.deferred(path):
            if makes_directory:
                path.parent.mkdir(parents=True, exist_ok=True)
            write_output(path, kind, content)
            return True
        return False

    def raise_any(self) -> None:
        """Raise `FileNotWritten` with the first failure, if there was one."""
        if self._count:
            more = f" (and {self._count - 1} more)" if self._count > 1 else ""
            raise FileNotWritten(self._first + more)


def exit_status(error: Exception) -> int | None:
    """Return the exit status for `error`, or None for a bug that should show a traceback."""
    match error:
        case click.UsageError() | click.FileError() | UsageError():
            return BAD_USAGE
        case UnicodeEncodeError(reason="surrogates not allowed"):  # An argument is not valid UTF-8.
            return BAD_USAGE
        case click.ClickException() | click.Abort() | SwimnomadError():
            return OPERATION_FAILED
        case _:
            return None


def describe(error: Exception, words: Sequence[str] = ()) -> str:
    """Return the message to print for an error.

    Args:
        error: An error for which `exit_status` returns a status.
        words: The command-line arguments, used to recover options that Click split up.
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
            return "swimnomad: interrupted; the operation in progress may or may not have completed"
        case OperationError(may_have_happened=True):
            return f"swimnomad: {error} (outcome unknown: the change may have been applied)"
        case UsageError() if "\n" in str(error):  # one line per error of a file
            return "\n".join(f"swimnomad: {line}" for line in str(error).split("\n"))
        case _:  # The operation had no effect, so the message needs no caveat.
            return f"swimnomad: {error}"


def _usage_text(error: click.UsageError, words: Sequence[str]) -> str:
    """Return Click's usage error as one line, adding the valid choices where Click omits them."""
    match error:
        case click.NoSuchOption(ctx=click.Context() as ctx):
            known = _options_of(ctx, hidden=True)
            # Click reads `-nope` as `-n -o -p -e` and names only the first.
            named = next((w for w in words if w.startswith(error.option_name)), error.option_name)
            close = did_you_mean(named.partition("=")[0], known)
            allowed = ", ".join(_options_of(ctx, hidden=False))
            text = f"unknown option {named}: expected one of {allowed}{close}"
        case click.UsageError(ctx=click.Context(command=click.Group() as group) as ctx) if (
            name := _unknown_command(error, words)
        ) is not None:
            known = group.list_commands(ctx)
            close = did_you_mean(name, known)
            text = f"unknown command {name!r}: expected one of {', '.join(known)}{close}"
        case click.MissingParameter(param=click.Argument() as argument):
            text = f"{argument.make_metavar(error.ctx or _BARE)} is missing"
        case click.MissingParameter(param=click.Option() as option):
            text = f"{max(option.opts, key=len)} is missing"
        case click.BadParameter(param=click.Parameter() as parameter):
            is_option = isinstance(parameter, click.Option)
            name = max(parameter.opts, key=len) if is_option else parameter.human_readable_name
            message = error.message.removesuffix(".")
            # Click's message exposes its type name: 'x' is not a valid integer range.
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


def _unknown_command(error: click.UsageError, words: Sequence[str]) -> str | None:
    """Return the word that is not a command. Only recent Click versions have a class for this."""
    return next((one for one in words if error.message == f"No such command {one!r}."), None)


def _options_of(ctx: click.Context, *, hidden: bool) -> list[str]:
    """Return the long option names of a command, including hidden ones if `hidden` is set."""
    shown = [
        parameter
        for parameter in ctx.command.get_params(ctx)
        if hidden or not getattr(parameter, "hidden", False)
    ]
    return [name for parameter in shown for name in parameter.opts if name.startswith("--")]


def _close_choice(parameter: click.Parameter, message: str) -> str:
    """Return a spelling suggestion for an error such as `'outt' is not one of 'in', 'out'`."""
    found = re.match(r"'(.*?)' is not one of ", message)
    if found is None or not isinstance(parameter.type, click.Choice):
        return ""
    return did_you_mean(found[1], map(str, parameter.type.choices))


_BARE = click.Context(click.Command("swimnomad"))
