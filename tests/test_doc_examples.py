"""The commands in the README and the tutorial work, and print what these pages show."""

from __future__ import annotations

import re
import shlex

import click
import pytest

from swimnomad.cli.root import root
from tests.doc_examples import PAGES, ROOT, VARIES, Example, comparable, examples, run


def marks(example: Example) -> list[pytest.MarkDecorator]:
    slow = [pytest.mark.needs("time"), pytest.mark.long] if example.is_slow else []
    return [pytest.mark.live, *slow]


@pytest.mark.parametrize(
    "example",
    [
        pytest.param(example, marks=marks(example), id=f"{page}: {example.command}")
        for page in PAGES
        for example in examples(page)
    ],
)
def test_a_command_prints_what_the_page_shows(example, tmp_path):
    done = run(example.page, example.command, tmp_path)
    assert done.returncode == example.status, done.stdout + done.stderr
    if example.output != VARIES:
        hint = "update the page with: python -m tests.doc_examples"
        assert comparable(done.stdout) == comparable(example.output), hint


@pytest.mark.parametrize("page", PAGES)
def test_every_page_has_examples(page):
    assert examples(page)


@pytest.mark.parametrize(
    "line",
    re.findall(
        r"^swimnomad [a-z]+(?: .*)?$",
        "".join(re.findall(r"```sh\n(.*?)```", (ROOT / "README.md").read_text(), re.DOTALL)),
        re.MULTILINE,
    ),
)
def test_a_suggested_command_is_accepted(line):
    """These open a browser or run for minutes, so they are only parsed."""
    command, words = root, shlex.split(line, comments=True)[1:]
    # Click caches a command's help option, so without the root's settings later tests lack `-h`.
    parent = click.Context(root, **root.context_settings)
    while isinstance(command, click.Group) and words:
        command = command.get_command(parent, words.pop(0))
        assert command is not None
    command.make_context(command.name, words, parent).close()
