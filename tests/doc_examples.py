"""Run the commands in the docs and compare their output with the documented output.

A `console` block contains one command after `$ `, followed by its standard output. If the
output is just `…`, only the exit status is checked. Among other lines, a line with only `…` stands
for any number of lines. A `yaml` block that starts with `# NAME.yaml` is saved as an input file,
and so is a `python` block that follows the name of its file.

After changing the program's output, update the docs with `python -m tests.doc_examples`.
"""

import os
import re
import shlex
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

ROOT = Path(__file__).resolve().parent.parent
PAGES = (
    "README.md",
    "docs/tutorial-flaps.md",
    "docs/how-to/first-scenario.md",
    "docs/how-to/rolling-restart.md",
    "docs/how-to/ci.md",
    "docs/how-to/limits.md",
    "docs/reference/results.md",
    "docs/explanation/swim.md",
)
VARIES = "…\n"
_CONSOLE = re.compile(r"^```console\n\$ (.+)\n((?s:.*?))^```", re.MULTILINE)
_FILE = re.compile(r"^```yaml\n(# (\S+\.yaml)\n(?s:.*?))^```", re.MULTILINE)
_PYTHON_FILE = re.compile(r"`(\w+\.py)`:\n\n```python\n((?s:.*?))^```", re.MULTILINE)
_REAL_TIME = re.compile(r"(?<=simulated in ).+")


class Example(NamedTuple):
    page: str
    command: str
    output: str

    @property
    def is_slow(self) -> bool:
        return any(word in self.command for word in (" sweep ", "--on live", "--seeds"))

    @property
    def status(self) -> int:
        """Return the exit status implied by the documented output."""
        signs = ("FAILED", "lowest failing seed", "` failed in ")
        return int(any(sign in self.output for sign in signs))


def examples(page: str) -> list[Example]:
    return [Example(page, *found) for found in _CONSOLE.findall((ROOT / page).read_text())]


def save_files(page: str, directory: Path) -> None:
    """Write a page's example files to disk."""
    text = (ROOT / page).read_text()
    for content, name in _FILE.findall(text):
        (directory / name).write_text(content)
    for name, content in _PYTHON_FILE.findall(text):
        (directory / name).write_text(content)


def run(page: str, command: str, directory: Path) -> subprocess.CompletedProcess[str]:
    """Run a command in a directory containing its page's files."""
    save_files(page, directory)
    return subprocess.run(
        [sys.executable, "-m", *shlex.split(command)],
        cwd=directory,
        env={**os.environ, "COLUMNS": "80", "XDG_CACHE_HOME": str(directory / "cache")},
        capture_output=True,
        text=True,
        timeout=600,
    )


def comparable(output: str) -> list[str]:
    """Return the output lines with the wall-clock duration removed."""
    return [line.rstrip() for line in _REAL_TIME.sub("", output).splitlines()]


def elided(output: str, shown: str) -> list[str]:
    """Return the comparable output lines, without those that `shown` replaces by `…`.

    If the remaining lines do not match `shown`, return all lines.
    """
    lines, wanted = comparable(output), comparable(shown)
    pattern = "".join(r"(?:.*\n)*" if line == "…" else f"{re.escape(line)}\n" for line in wanted)
    return wanted if re.fullmatch(pattern, "".join(f"{line}\n" for line in lines)) else lines


def update(page: str) -> None:
    """Replace each outdated output on a page with the current one."""

    def current(block: re.Match[str]) -> str:
        command, shown = block.groups()
        if shown == VARIES:
            return block[0]
        with TemporaryDirectory() as directory:
            done = run(page, command, Path(directory))
        if not done.stdout:
            sys.exit(f"{page}: {command}: {done.stderr}")
        if elided(done.stdout, shown) == comparable(shown):
            return block[0]
        output = "".join(f"{line.rstrip()}\n" for line in done.stdout.splitlines())
        return f"```console\n$ {command}\n{output}```"

    updated = _CONSOLE.sub(current, (ROOT / page).read_text())
    (ROOT / page).write_text(updated)


if __name__ == "__main__":
    for name in sys.argv[1:] or PAGES:
        update(name)
